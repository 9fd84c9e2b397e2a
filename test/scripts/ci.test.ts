import test from 'ava'
import { importScript } from '../house/project.js'

interface Job {
  readonly command: readonly string[]
  readonly skip?: string
}

interface Scope {
  readonly seed: number
  readonly runsAll: boolean
  readonly changedProducts: readonly string[]
}

interface Plan {
  readonly stagesOf: (scope: Scope) => { readonly jobs: readonly Job[] }[]
}

interface ReleasePlan {
  readonly releaseParts: Record<string, { readonly jobs: readonly Job[] }>
}

interface Files {
  readonly testFiles: () => string[]
  readonly filesOf: (set: string) => string[]
  readonly compiled: (file: string) => string
}

interface Steps {
  readonly runStep: (step: Job & { name: string; quiet: true }) => Promise<{ cpuSeconds: number }>
  readonly runCommand: (step: {
    command: string[]
    quiet: boolean
    secondsMax: number
  }) => Promise<{ exitCode: number; text: string }>
}

const { stagesOf } = (await importScript('ci/plan.mjs')) as Plan
const { changesCode } = (await importScript('ci/changed-products.mjs')) as {
  changesCode: (diff: string) => boolean
}
const { releaseParts } = (await importScript('ci/release-plan.mjs')) as ReleasePlan
const { testFiles, filesOf, compiled } = (await importScript('suite/files.mjs')) as Files
const { runCommand, runStep } = (await importScript('steps.mjs')) as Steps

const usual: Scope = { seed: 1, runsAll: false, changedProducts: [] }

function filesIn(groups: readonly { readonly jobs: readonly Job[] }[]): string[] {
  const words = new Set(
    groups
      .flatMap(({ jobs }) => jobs)
      .flatMap(({ command, skip }) => (skip?.includes('--all') === true ? [] : command)),
  )
  return testFiles().filter((file) => words.has(file) || words.has(compiled(file)))
}

test('every test file is run by npm test, verify, CI or the release tests', (t) => {
  const run = new Set([
    ...['unit', 'database', 'smoke', 'house'].flatMap(filesOf),
    ...filesIn(stagesOf({ ...usual, runsAll: true })),
    ...filesIn(Object.values(releaseParts)),
  ])

  t.deepEqual([...run].sort(), testFiles())
})

test('every run of CI has every safety test, drill and upgrade', (t) => {
  const safety = testFiles().filter((file) => /\/(safety-.*|drills-.*|upgrade)\.test/.test(file))
  const run = filesIn(stagesOf(usual))

  t.true(safety.length >= 4)
  t.deepEqual(
    safety.filter((file) => !run.includes(file) && !filesOf('unit').includes(file)),
    [],
  )
})

test('a changed product gets all its process tests, and an unchanged one its failover', (t) => {
  const run = filesIn(stagesOf({ ...usual, changedProducts: ['craton'] }))
  const of = (product: string, files: string[]): string[] =>
    files.filter((file) => file.startsWith(`src/services/${product}/test/process/`))

  t.deepEqual(of('craton', run), of('craton', filesOf('process')))
  t.deepEqual(of('ceptra', run), ['src/services/ceptra/test/process/failover.test.ts'])
})

const edit = (before: string, after: string): string =>
  `diff --git a/x b/x\n--- a/x\n+++ b/x\n@@ -1 +1 @@\n-${before}\n+${after}\n`

for (const [name, diff, expected] of [
  ['a new version', edit('  "version": "0.4.0",', '  "version": "0.5.0",'), false],
  [
    'a moved file',
    'diff --git a/x b/y\nsimilarity index 100%\nrename from x\nrename to y\n',
    false,
  ],
  ['the import of a moved file', edit("} from '../a/x.js'", "} from '../b/c/x.js'"), false],
  ['the import of another file', edit("} from '../a/x.js'", "} from '../a/y.js'"), true],
  [
    'a version constant',
    edit("export const version = '0.4.0'", "export const version = '0.5.0'"),
    false,
  ],
  ['a newer dependency', edit('  "fastify": "5.1.0",', '  "fastify": "5.2.0",'), true],
  ['an edited line', edit('return 1', 'return 2'), true],
  ['a binary file', 'diff --git a/x b/x\nBinary files a/x and b/x differ\n', true],
] as const) {
  test(`${name} ${expected ? 'changes' : 'does not change'} a product`, (t) => {
    t.is(changesCode(diff), expected)
  })
}

test('the CPU time of a job includes a child that was killed', async (t) => {
  const burn = 'while (process.cpuUsage().user < 300_000); process.kill(process.pid, "SIGKILL")'
  const command = ['sh', '-c', '"$0" -e "$1"; true', process.execPath, burn]

  const { cpuSeconds } = await runStep({ name: 'killed child', command, quiet: true })

  t.true(cpuSeconds >= 0.25, String(cpuSeconds))
})

test('a command that hangs fails at its time limit', async (t) => {
  const command = ['sh', '-c', 'sleep 600 & wait']

  const { exitCode, text } = await runCommand({ command, quiet: true, secondsMax: 0.1 })

  t.is(exitCode, 1)
  t.regex(text, /time limit/)
})

test('a child that a command leaves behind does not keep its job running', async (t) => {
  const command = ['sh', '-c', 'sleep 600 & echo done']

  const ended = await runCommand({ command, quiet: true, secondsMax: 600 })

  t.deepEqual(ended, { exitCode: 0, text: 'done\n' })
})
