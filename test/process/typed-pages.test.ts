// Every block of every page is typed as it stands, unless it shows output. test/docs/typed has what happens between the blocks.
import path from 'node:path'

import { blocksOf, isOutput } from '../docs/blocks.js'
import type { Block } from '../docs/blocks.js'
import { pages } from '../docs/pages.js'
import { asRoot, asUser, type } from '../docs/typing.js'
import { testNeeding } from '../support/needs.js'

/** The languages that another test reads from a page, because the commands go to several machines or take long. */
const typedElsewhere: Partial<Record<string, readonly string[]>> = {
  // test/sqlite/cluster-tutorial.test.ts
  'README.md': ['js'],
  'docs/tutorial.md': ['sh', 'js', 'sql'],
  // test/libraries/guide.mjs
  'docs/guide/sql-libraries.md': ['js'],
  // The example has packages of its own, and its test makes the same requests.
  'examples/accounts/README.md': ['sh'],
  // No test types this page: it needs three machines, each with its own systemd.
  'docs/guide/production.md': ['sh', 'js'],
  // procedures.test.ts
  'docs/specification.md': ['sh'],
  // guide.test.ts of craton
  'src/services/craton/docs/walkthrough.md': ['bash', 'toml', 'yaml'],
}

const needsRoot = (blocks: readonly Block[]): boolean =>
  blocks.some(({ text }) => /^sudo /m.test(text))

// The blocks of the API reference are signatures, and copies of examples that run elsewhere.
for (const page of pages.filter((each) => !each.startsWith('docs/reference/api/'))) {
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

function typingTest(
  title: string,
  script: string,
  blocks: readonly Block[],
  expected = 'works',
): void {
  const isolation = needsRoot(blocks) ? asRoot : asUser
  const { needs, isPossible } = isolation
  testNeeding(needs, isPossible, title, async (t) => {
    const { code, report } = await type(t, { script, blocks, isolation })

    t.is(code === 0 ? 'works' : 'fails', expected, report)
  })
}
