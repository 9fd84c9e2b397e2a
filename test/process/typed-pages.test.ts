// Every block of every page is typed as it stands, unless it shows output. test/docs/typed has what happens between the blocks.
import path from 'node:path'
import type { ExecutionContext } from 'ava'

import { blocksOf, isOutput, pages } from '../docs/blocks.js'
import type { Block } from '../docs/blocks.js'
import { untypedIn } from '../docs/inline.js'
import { quotedIn, seedRows } from '../docs/seed-rows.js'
import { asRoot, asUser, type } from '../docs/typing.js'
import { testNeeding } from '../support/needs.js'

/** The languages that another test reads from a page, because the commands go to several machines or take long. */
const typedElsewhere: Partial<Record<string, readonly string[]>> = {
  // containers.test.ts
  'docs/guide/containers.md': ['sh'],
  // procedures.test.ts
  'docs/specification.md': ['sh'],
  // guide.test.ts of craton
  'src/services/craton/docs/walkthrough.md': ['bash', 'toml', 'yaml'],
}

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
  const isolation = needsRoot(blocks) ? asRoot : asUser
  const { needs, isPossible } = isolation
  if (!isPossible) skipped.push(title)
  testNeeding(needs, isPossible, title, async (t) => {
    const { code, report, typed } = await type(t, { script, blocks, isolation })
    if (code === 0) journal.push(...typed)

    t.is(code === 0 ? 'works' : 'fails', expected, report)
  })
}
