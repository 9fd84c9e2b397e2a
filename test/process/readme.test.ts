import { spawn } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import test from 'ava'
import { packageRoot } from '../../src/cli/package-root.js'
import { until } from '../../src/testing.js'
import type { TestProcess } from '../../src/testing.js'
import type { Ended } from '../cluster/command.js'
import { DevCluster, keepingLeader, clustor, ended, withDirectory } from '../cluster/command.js'
import { startCounters } from '../support/readme-counter.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const sourceRoot = fileURLToPath(new URL('../../src', import.meta.url))

const entryPoints = {
  'clustor/client': { file: 'client.js', guide: 'key-value.md', end: 'await client.close()' },
  'clustor/log': { file: 'log.js', guide: 'log.md', end: '' },
}
type Entry = keyof typeof entryPoints

/** The JavaScript of a guide that imports an entry point and has a word. */
async function exampleOf(entry: Entry, word: string): Promise<string> {
  const { guide, end } = entryPoints[entry]
  const page = await readFile(join(packageRoot(), 'docs/guide', guide), 'utf8')
  const blocks = [...page.matchAll(/```js\n([\s\S]*?)```/g)].map(([, code = '']) => code)
  const example = blocks.find((code) => code.includes(`from '${entry}'`) && code.includes(word))
  if (example === undefined) throw new Error(`${guide} has no example of ${entry}`)
  return example + end
}

/** Runs the example as it stands, over the compiled entry point and with other addresses. */
async function runExample(entry: Entry, addresses: readonly string[], word = ''): Promise<Ended> {
  const example = await exampleOf(entry, word)
  const file = pathToFileURL(join(sourceRoot, entryPoints[entry].file)).href
  let code = example.replace(`from '${entry}'`, `from '${file}'`)
  for (const address of addresses) code = code.replace(/'127\.0\.0\.1:260\d\d'/, `'${address}'`)
  return withDirectory(async (directory) => {
    const path = join(directory, 'example.mjs')
    await writeFile(path, code)
    if (code.includes('keys.json')) await clustor(['keys', 'create', join(directory, 'keys.json')])
    return ended(spawn(process.execPath, [path], { cwd: directory }))
  })
}

test('the replicated counter of docs/examples counts on three processes while its leader is killed', async (t) => {
  const file = join(packageRoot(), 'docs/examples/counter.mjs')
  const nodes = await startCounters(t, file, temporaryDirectory(t))
  const numbers = ({ stdout }: TestProcess, pattern: RegExp): number[] =>
    [...stdout.matchAll(pattern)].map(([, number]) => Number(number))
  const sums = (node: TestProcess): number[] => numbers(node, /to make (\d+);/g)
  const termOf = (node: TestProcess): number => Math.max(0, ...numbers(node, /in term (\d+)\n/g))
  const patiently = { timeoutMs: 60_000 }
  await until(() => nodes.every((node) => sums(node).length >= 3), patiently)
  const leader = await until(
    () => nodes.find((node) => /leader in term \d+\n(added.*\n)*$/.test(node.stdout)),
    patiently,
  )
  const others = nodes.filter((node) => node !== leader)

  await leader.kill()
  await leader.finish()
  const counts = others.map((node) => sums(node).length)
  await until(
    () => others.every((node, at) => sums(node).length >= (counts[at] ?? 0) + 5),
    patiently,
  )
  await until(() => others.some((node) => termOf(node) > termOf(leader)), patiently)

  // Up to here both survivors have printed every sum of theirs. Only the killed leader's last one may be missing.
  const last = Math.min(...others.map((node) => sums(node).at(-1) ?? 0))
  const all = nodes.flatMap(sums).filter((sum) => sum <= last)
  t.is(new Set(all).size, all.length)
  t.true(all.length >= last / 5 - 1, `${all.length} additions made ${last}`)
  for (const node of others) {
    const totals = numbers(node, /total is (\d+)\n/g)
    t.true(totals.every((total, at) => total >= (sums(node)[at] ?? 0)))
    t.is(node.stderr, '')
  }
})

test('the client of the key-value guide runs', async (t) => {
  const cluster = await DevCluster.start([], keepingLeader)
  const endpoints = cluster.ready.nodes.map(({ client }) => client)

  const { code, stdout, stderr } = await runExample('clustor/client', endpoints.slice(0, 2))

  t.is(code, 0, stderr)
  t.is(stdout, 'hello again\n')
  t.is(await cluster.interrupt(), 0)
})

test('the log of its guide runs', async (t) => {
  const { code, stdout, stderr } = await runExample('clustor/log', [])

  t.is(code, 0, stderr)
  t.is(stdout, 'created\n1 a\n2 b\n3 c\n')
})

test('the encrypted log of its guide runs', async (t) => {
  const { stdout, stderr } = await runExample('clustor/log', [], 'KeyRing')

  t.is(stdout, 'true\n', stderr)
})
