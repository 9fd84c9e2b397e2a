import { readFile, writeFile } from 'node:fs/promises'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import anyTest from 'ava'
import type { TestFn } from 'ava'
import { packageRoot } from '../../src/cli/package-root.js'
import { until } from '../../src/testing.js'
import {
  clustor,
  DevCluster,
  keepingLeader,
  ended,
  nothingLeft,
  startCommand,
  withDirectory,
} from '../cluster/command.js'

const test = anyTest as TestFn<{ cluster: DevCluster }>

test.before('a development cluster runs', async (t) => {
  t.context.cluster = await DevCluster.start([], keepingLeader)
})

test.after.always('Ctrl-C ends it and leaves nothing behind', async (t) => {
  t.is(await t.context.cluster.interrupt(), 0)
  await nothingLeft(t.context.cluster.ready)
})

/** Loads a file of lines and returns how it ended and what is stored then. */
async function load(
  cluster: DevCluster,
  lines: readonly string[],
  words: readonly string[],
): Promise<{ code: number | null; stderr: string; keys: string[] }> {
  const prefix = `load-${words.join('')}-${lines.length}/`
  return withDirectory(async (directory) => {
    const path = join(directory, 'lines.ndjson')
    await writeFile(path, lines.join('\n'))
    const { code, stderr } = await cluster.run(['load', path, '--prefix', prefix, ...words])
    const { stdout } = await cluster.run(['scan', prefix, '--keys'])
    const keys = stdout
      .trim()
      .split('\n')
      .map((key) => key.slice(prefix.length))
    return { code, stderr, keys }
  })
}

test('a value comes from standard input and back byte by byte', async (t) => {
  const { cluster } = t.context
  const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte)

  await cluster.run(['put', 'bytes', '-'], { input: bytes })

  const { stdout } = await cluster.run(['get', 'bytes', '--json'])
  const { valueBase64 } = JSON.parse(stdout) as { valueBase64: string }
  t.deepEqual(Uint8Array.from(Buffer.from(valueBase64, 'base64')), bytes)
})

test('a value over the limit is refused by code', async (t) => {
  const { code, stderr } = await t.context.cluster.run(['put', 'huge', '-'], {
    input: Buffer.alloc(1024 * 1024 + 1),
  })

  t.is(code, 1)
  t.regex(stderr, /ERR_TOO_LARGE/)
})

test('a real file is loaded line by line and comes back byte by byte', async (t) => {
  const { cluster } = t.context
  const file = join(packageRoot(), 'data/earthquakes.ndjson')

  const { code, stdout } = await cluster.run(['load', file, '--prefix', 'quakes/', '--json'])

  t.is(code, 0)
  t.like(JSON.parse(stdout), { lines: 1707, malformed: 0, nextLine: 1708, failure: null })
  const scanned = await cluster.run(['scan', 'quakes/', '--values'])
  t.is(scanned.stdout, await readFile(file, 'utf8'))
})

test('a malformed line stops a load by default, with its line number', async (t) => {
  const { code, stderr, keys } = await load(t.context.cluster, ['{"a":1}', '{"a":', '{"a":3}'], [])

  t.is(code, 1)
  t.regex(stderr, /lines\.ndjson:2: not JSON/)
  t.regex(stderr, /ERR_MALFORMED_LINE/)
  t.deepEqual(keys, ['000000001'])
})

test('with --on-error continue a malformed line is reported and the rest is loaded', async (t) => {
  const lines = ['{"a":1}', '{"a":', '{"a":3}']

  const { code, stderr, keys } = await load(t.context.cluster, lines, ['--on-error=continue'])

  t.is(code, 1)
  t.regex(stderr, /lines\.ndjson:2: not JSON/)
  t.deepEqual(keys, ['000000001', '000000003'])
})

test('--from-line continues a load', async (t) => {
  const { keys } = await load(t.context.cluster, ['1', '2', '3'], ['--from-line=2'])

  t.deepEqual(keys, ['000000002', '000000003'])
})

test('a reader that closes the pipe ends tail quietly', async (t) => {
  const { cluster } = t.context
  await cluster.run(['put', 'piped', 'x'])
  const child = startCommand(['tail', ...cluster.endpoints])
  const exited = once(child, 'exit')
  const complaints = child.stderr === null ? '' : text(child.stderr)

  child.stdout?.once('data', () => child.stdout?.destroy())
  // Entries that come later meet a closed pipe.
  await until(async () => {
    await cluster.run(['put', 'piped', 'y'])
    return child.exitCode ?? child.signalCode
  })
  await exited

  t.is(child.exitCode, 0)
  t.is(await complaints, '')
})

test('Ctrl-C ends tail and status --watch cleanly', async (t) => {
  const { cluster } = t.context
  await cluster.run(['put', 'watched', 'x'])
  for (const words of [['tail'], ['status', '--watch', '100ms', '--json']]) {
    const child = startCommand([...words, ...cluster.endpoints])
    child.stdout?.once('data', () => child.kill('SIGINT'))

    const { code, stderr } = await ended(child)

    t.is(code, 0, words[0])
    t.is(stderr, '', words[0])
  }
})

test('log verify, stats and dump read the data directory of a running node', async (t) => {
  const { cluster } = t.context
  await cluster.run(['put', 'logged', 'x'])
  const directory = join(cluster.ready.directory, 'n1')

  const verified = await clustor(['log', 'verify', directory, '--json'])
  const counted = await clustor(['log', 'stats', directory, '--json'])
  const dumped = await clustor(['log', 'dump', directory, '--type', 'entry', '--json'])

  t.is(verified.code, 0)
  // A line for each partition, and one for `_control`.
  const linesOf = (text: string): unknown[] =>
    text
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as unknown)
  t.is(linesOf(verified.stdout).length, 2)
  for (const log of linesOf(verified.stdout)) t.like(log, { opens: true, error: null })
  for (const log of linesOf(counted.stdout)) t.true((log as { entryCount: number }).entryCount > 0)
  t.true(dumped.stdout.trim().split('\n').length > 0)
})

test('a second process on a data directory is refused by code', async (t) => {
  const directory = join(t.context.cluster.ready.directory, 'n1')

  const { code, stderr } = await clustor(startWords('dev', directory))

  t.is(code, 1)
  t.regex(stderr, /ERR_LOCKED/)
})

test('a data directory of another cluster is refused by code', async (t) => {
  await withDirectory(async (directory) => {
    const cluster = await DevCluster.start(['--nodes', '1', '--data', directory])
    await cluster.interrupt()

    const { code, stderr } = await clustor(startWords('another', join(directory, 'n1')))

    t.is(code, 1)
    t.regex(stderr, /ERR_IDENTITY_MISMATCH/)
  })
})

function startWords(cluster: string, directory: string): string[] {
  return [
    'start',
    `--cluster=${cluster}`,
    '--node-id=n1',
    `--data-dir=${directory}`,
    '--listen=127.0.0.1:0',
    '--client-listen=127.0.0.1:0',
  ]
}

test('a file to load that is not there is one line, also with a cluster', async (t) => {
  const { code, stderr } = await t.context.cluster.run(['load', 'nofile.ndjson'])

  t.is(code, 1)
  t.regex(stderr, /^clustor: ENOENT[^\n]*nofile\.ndjson[^\n]*\n$/)
})
