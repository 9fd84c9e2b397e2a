// Every block of every page is typed as it stands, unless it shows output. test/docs/typed has what happens between the blocks.
import { spawn, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { ExecutionContext } from 'ava'

import { ended } from '../cluster/command.js'
import type { Ended } from '../cluster/command.js'
import { blocksOf, isOutput, pages } from '../docs/blocks.js'
import type { Block } from '../docs/blocks.js'
import { untypedIn } from '../docs/inline.js'
import { quotedIn, seedRows } from '../docs/seed-rows.js'
import { packageRoot } from '../house/project.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

/** The languages that another test reads from a page, because the commands go to several machines. */
const typedElsewhere: Partial<Record<string, readonly string[]>> = {
  // procedures.test.ts
  'docs/specification.md': ['sh'],
  // guide.test.ts of craton
  'src/services/craton/docs/walkthrough.md': ['bash', 'toml', 'yaml'],
}

const asUser = ['unshare', '--map-root-user', '--net', '--pid', '--mount-proc', '--kill-child']
const asRoot = ['bash', path.join(packageRoot, 'scripts', 'private-system.sh'), 'system']
const canIsolate = spawnSync('env', [...asUser, 'ip', 'link']).status === 0
const limit = { timeout: 5 * 60_000, killSignal: 'SIGKILL' } as const
const needsRoot = (blocks: readonly Block[]): boolean =>
  blocks.some(({ text }) => /^sudo /m.test(text))

/** Every command that ran in a script that succeeded. */
const journal: string[] = []
const skipped: string[] = []

for (const page of pages) {
  const blocks = blocksOf(page).filter(
    (block) => !isOutput(block) && !typedElsewhere[page]?.includes(block.language),
  )
  const [, product] = /^(?:src\/services|examples)\/(\w+)/.exec(page) ?? []
  const script = [product ?? [], path.basename(page, '.md')].flat().join('-')
  if (blocks.length > 0) typingTest(`what ${page} says to type works`, script, blocks)
}
typingTest("the examples in craton's help work", 'craton-help', [])
for (const topic of ['cluster', 'storage', 'security', 'craton']) {
  typingTest(`the ${topic} commands of prose and tables work`, `prose-${topic}`, [])
}

for (const block of [
  { language: 'sh', text: 'clustor lost\ntrue' },
  { language: 'js', text: "import { Lost } from 'clustor/log'" },
  { language: 'python', text: 'print(1)' },
]) {
  typingTest(`a block of ${block.language} that cannot be typed fails`, 'seed', [block], 'fails')
}

// This comes last, since it reads what the tests above have typed.
testNeeding(
  'all tests above',
  skipped.length === 0,
  'every command in prose and tables has been typed',
  assertAllTyped,
)

function assertAllTyped(t: ExecutionContext): void {
  // seed-commands.test.ts types these.
  const ofSeed = seedRows(4).flatMap(([, , shown = '']) => quotedIn(shown))

  t.deepEqual(untypedIn(pages, [...journal, ...ofSeed]), [])
}

function typingTest(
  title: string,
  script: string,
  blocks: readonly Block[],
  expected = 'works',
): void {
  const isPossible = canIsolate && (!needsRoot(blocks) || process.getuid?.() === 0)
  const needs = needsRoot(blocks) ? 'root' : 'user namespaces'
  if (!isPossible) skipped.push(title)
  testNeeding(`${needs} and iproute2`, isPossible, title, async (t) => {
    const { code, stdout, stderr } = await type(t, script, blocks)

    for (const [line] of stdout.matchAll(/^not typed: .*/gm)) t.log(line)
    t.is(
      code === 0 ? 'works' : 'fails',
      expected,
      `${stdout.slice(-1_500)}\n${stderr.slice(-1_500)}`,
    )
  })
}

async function type(t: ExecutionContext, script: string, blocks: readonly Block[]): Promise<Ended> {
  const cwd = temporaryDirectory(t)
  mkdirSync(path.join(cwd, 'blocks'))
  for (const [at, { language, text }] of blocks.entries()) {
    writeFileSync(path.join(cwd, 'blocks', `${String(at).padStart(2, '0')}.${language}`), text)
  }
  const files = ['prelude', script].map((name) =>
    path.join(packageRoot, 'test/docs/typed', `${name}.sh`),
  )
  const env = { PATH: process.env['PATH'], ROOT: packageRoot }
  const isolation = needsRoot(blocks) ? asRoot : asUser
  const end = await ended(spawn('env', [...isolation, 'bash', ...files], { cwd, env, ...limit }))
  const typed = readFileSync(path.join(cwd, 'journal'), 'utf8').split('\n')
  if (end.code === 0) journal.push(...typed)
  return { ...end, stderr: `${end.stderr}\nThe last commands:\n${typed.slice(-6).join('\n')}` }
}
