import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { importScript, packageRoot, projectFiles } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

interface Job {
  readonly name: string
  readonly command: readonly string[]
  readonly skip?: string
  readonly ifTimeAllows?: boolean
}

interface Stage {
  readonly title?: string
  readonly jobs: readonly Job[]
}

interface Inputs {
  filterFor(job: object): (file: string) => boolean
  entriesOf(job: Job): string[]
}

const { JobInputs } = (await importScript('ci/inputs.mjs')) as {
  JobInputs: new (root: string, files: string[]) => Inputs
}
const { inOrder } = (await importScript('ci/order.mjs')) as {
  inOrder: (stages: Stage[], evidence: object) => Stage[]
}
const { stagesOf } = (await importScript('ci/plan.mjs')) as { stagesOf: (scope: object) => Stage[] }

const others = {
  'src/raft/core.ts': "throw new Error('see docs/guide/keys.md about craton')",
  'src/services/craton/index.ts': '',
  'src/services/caxton/index.ts': '',
  'docs/guide/log.md': '',
  'docs/guide/keys.md': '',
  'test/other.test.ts': '',
  'native/test/other_test.cc': '',
}

/** @returns which of `others` are no inputs of the job that runs `test/own.test.ts`. */
function excludedFor(t: ExecutionContext, own: Record<string, string>, job: object = {}): string[] {
  const root = temporaryDirectory(t)
  const files = { ...others, ...own }
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, file)), { recursive: true })
    writeFileSync(join(root, file), text)
  }
  const command = ['ava', 'dist/test/own.test.js']
  const isInput = new JobInputs(root, Object.keys(files)).filterFor({ command, ...job })
  return Object.keys(files).filter((file) => !isInput(file))
}

test('other tests, products and pages are no inputs, even if the engine or a comment names them', (t) => {
  const own = { 'test/own.test.ts': "// See log.md.\nimport '../src/raft/core.js'" }

  t.deepEqual(excludedFor(t, own), Object.keys(others).slice(1))
})

test('a job that names its inputs has no others', (t) => {
  t.deepEqual(excludedFor(t, {}, { onlyInputs: /^src\/raft\// }), Object.keys(others).slice(1))
})

test('what a helper or a child program names is an input', (t) => {
  const own = {
    'test/own.test.ts': "import './support/helper.js'",
    'test/support/helper.ts': "start(new URL('child.js', import.meta.url), 'craton')",
    'test/support/child.ts': "read(join('docs/guide', 'log.md'))",
  }

  t.deepEqual(excludedFor(t, own), [
    'src/services/caxton/index.ts',
    'docs/guide/keys.md',
    'test/other.test.ts',
    'native/test/other_test.cc',
  ])
})

test('when in doubt, a file is an input', (t) => {
  const excluded = (text: string, job = {}): string[] =>
    excludedFor(t, { 'test/own.test.ts': text }, job)

  t.false(excluded('read(`docs/guide/${name}.md`)').some((file) => file.endsWith('.md')))
  t.false(excluded('start(`src/services/${name}`)').some((file) => file.startsWith('src/')))
  t.deepEqual(excluded("import { projectFiles } from './project.js'"), [])
  t.deepEqual(excluded('', { command: ['make'] }), [])
  t.deepEqual(excluded('', { packsCheckout: true }), [])
})

const folders = ['docs', 'examples', 'native', 'scripts', 'src', 'test']
const inputs = new JobInputs(
  packageRoot,
  projectFiles(folders, ['.ts', '.mjs', '.sh', '.cc', '.md']),
)
const stages = stagesOf({ seed: 1, runsAll: false, changedFiles: null })
const jobs = stages.flatMap((stage) => stage.jobs).filter(({ skip }) => skip === undefined)

test('a change to the engine is an input of every job that runs it, and a guide of only a few', (t) => {
  const filters = jobs.map((job) => inputs.filterFor(job))

  const unaffected = jobs.filter((_, at) => !filters[at]!('src/raft/election.ts'))
  t.deepEqual(
    unaffected.map(nameOf).filter((name) => name !== 'build:macos'),
    [],
  )
  for (const guide of projectFiles(['docs/guide'], ['.md']))
    t.true(filters.filter((isInput) => isInput(guide)).length <= 6, guide)
})

function jobsInOrder(evidence: { failed?: string[]; changed?: string[]; stale?: string }): Job[] {
  const { failed = [], changed = [], stale } = evidence
  const history = {
    hasFailed: (name: string) => failed.includes(name),
    passedAtMs: (name: string) => (name === stale ? 1 : 2),
  }
  const entriesOf = (job: Job): string[] => inputs.entriesOf(job)
  return inOrder(stages, { history, changedFiles: changed, entriesOf })
    .flatMap((stage) => stage.jobs)
    .filter(({ skip }) => skip === undefined)
}

const nameOf = ({ name }: Job): string => name

test('the last failures run first, then the tests of changed folders, and every job once', (t) => {
  const failed = ['tamper', 'src/services/craton/test/process/sql.test.ts']

  const ordered = jobsInOrder({ failed, changed: ['src/database/mount/draft.ts'] })

  const names = ordered.map(nameOf)
  t.deepEqual(names.slice(0, 4), ['verify', ...failed, 'test'])
  t.false(ordered[2]!.ifTimeAllows)
  t.true(names.indexOf('better-sqlite3') < names.indexOf('test:native'))
  t.deepEqual(names.toSorted(), jobs.map(nameOf).toSorted())
})

test('many failures of the products do not take the time of the other jobs', (t) => {
  const failed = jobs.filter(({ ifTimeAllows }) => ifTimeAllows).map(nameOf)

  const names = jobsInOrder({ failed }).map(nameOf)

  t.is(names.indexOf('test'), 5)
})

test('spare time goes to changed tests, then to a changed product, then to the oldest pass', (t) => {
  const own = 'src/services/craton/test/process/sql.test.ts'
  const stale = 'src/services/ceptra/test/process/why.test.ts'
  const changed = [own, 'src/services/caxton/index.ts']

  const spare = jobsInOrder({ changed, stale }).filter(({ ifTimeAllows }) => ifTimeAllows)

  const names = spare.map(nameOf)
  const ofCaxton = names.filter((name) => name.includes('/caxton/'))
  t.deepEqual(names.slice(0, ofCaxton.length + 2), [own, ...ofCaxton, stale])
})
