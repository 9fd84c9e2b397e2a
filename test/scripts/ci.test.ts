import test from 'ava'
import { importScript } from '../house/project.js'

interface Job {
  readonly command: readonly string[]
}

interface Plan {
  readonly stagesOf: (seed: number) => { readonly jobs: readonly Job[] }[]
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
const { releaseParts } = (await importScript('ci/release-plan.mjs')) as ReleasePlan
const { testFiles, filesOf, compiled } = (await importScript('suite/files.mjs')) as Files
const { runCommand, runStep } = (await importScript('steps.mjs')) as Steps

function filesIn(groups: readonly { readonly jobs: readonly Job[] }[]): string[] {
  const words = new Set(groups.flatMap(({ jobs }) => jobs).flatMap(({ command }) => command))
  return testFiles().filter((file) => words.has(file) || words.has(compiled(file)))
}

test('every test file is run by npm test, verify, CI or the release tests', (t) => {
  const run = new Set([
    ...['unit', 'database', 'smoke', 'house'].flatMap(filesOf),
    ...filesIn(stagesOf(1)),
    ...filesIn(Object.values(releaseParts)),
  ])

  t.deepEqual([...run].sort(), testFiles())
})

test('CI runs the same files whatever the commit, among them every safety test, drill and upgrade', (t) => {
  const safety = testFiles().filter((file) => /\/(safety-.*|drills-.*|upgrade)\.test/.test(file))
  const run = filesIn(stagesOf(1))

  t.deepEqual(filesIn(stagesOf(4711)), run)
  t.true(safety.length >= 4)
  t.deepEqual(
    safety.filter((file) => !run.includes(file) && !filesOf('unit').includes(file)),
    [],
  )
})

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
