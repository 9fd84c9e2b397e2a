import { execFileSync } from 'node:child_process'
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { importScript } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

interface Job {
  readonly name: string
  readonly command: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
  readonly skip?: string
  readonly ifTimeAllows?: boolean
}

interface Scope {
  readonly seed: number
  readonly runsAll: boolean
  readonly changedFiles: readonly string[] | null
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
  readonly runStep: (step: Job & { quiet: true }) => Promise<{ cpuSeconds: number }>
  readonly runCommand: (step: {
    command: string[]
    quiet: boolean
    secondsMax: number
  }) => Promise<{ exitCode: number; text: string }>
}

const { stagesOf } = (await importScript('ci/plan.mjs')) as Plan
const { changedFiles, changedBeyondVersion } = (await importScript(
  'ci/changed-files.mjs',
)) as Record<
  'changedFiles' | 'changedBeyondVersion',
  (commit: string, folder: string) => string[] | null
>
const { styleChecks } = (await importScript('suite/style-checks.mjs')) as {
  styleChecks: (changed: string[] | null) => Job[]
}
const { releaseParts } = (await importScript('ci/release-plan.mjs')) as ReleasePlan
const { testFiles, filesOf, compiled } = (await importScript('suite/files.mjs')) as Files
const { runCommand, runStep } = (await importScript('steps.mjs')) as Steps

const usual: Scope = { seed: 1, runsAll: false, changedFiles: [] }

function filesIn(groups: readonly { readonly jobs: readonly Job[] }[]): string[] {
  const words = new Set(
    groups
      .flatMap(({ jobs }) => jobs)
      .flatMap(({ command, skip }) => (skip?.includes(' runs it') === true ? [] : command)),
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

test("every run of CI has the engine's safety tests, drills and upgrade, and the release fixtures", (t) => {
  const safety = testFiles().filter((file) =>
    /^test\/(.*\/(safety-.*|drills-.*|upgrade|releases)|releases\/.*)\.test/.test(file),
  )
  const run = filesIn(stagesOf(usual))

  t.true(safety.length >= 4)
  t.deepEqual(
    safety.filter((file) => !run.includes(file) && !filesOf('unit').includes(file)),
    [],
  )
})

const jobsOf = (scope: Scope): Job[] => stagesOf(scope).flatMap(({ jobs }) => jobs)

test("a product's process tests run if it or the engine has changed, or if nobody can tell", (t) => {
  const all = filesOf('process').filter((file) => file.startsWith('src/services/'))
  const run = (changed: string[] | null): string[] =>
    filesIn(stagesOf({ ...usual, changedFiles: changed })).filter((file) => all.includes(file))
  const failover = 'src/services/craton/test/process/cluster.test.ts'
  const sql = 'src/services/craton/test/process/sql.test.ts'
  const ofCeptra = all.filter((file) => file.includes('/ceptra/'))

  t.deepEqual(run(['src/services/craton/README.md', 'test/cluster/command.ts']), [failover])
  t.deepEqual(
    run(['src/raft/core.ts']),
    all.filter((file) => !file.endsWith('/failover.test.ts')),
  )
  t.deepEqual(run([sql]), [failover, sql])
  t.deepEqual(run(['src/services/ceptra/index.ts']), [...ofCeptra, failover])
  t.deepEqual(run(['src/toolkit/index.ts']), all)
  t.deepEqual(run(null), all)
})

test('the addon is compiled for macOS if its sources have changed, or if nobody can tell', (t) => {
  const isDue = (changed: string[] | null): boolean => {
    const job = jobsOf({ ...usual, changedFiles: changed }).find(
      ({ name }) => name === 'build:macos',
    )
    return job !== undefined && !job.skip?.includes('has not changed')
  }

  t.true(isDue(['native/os/posix_env.cc']))
  t.true(isDue(['scripts/release/zig.mjs']))
  t.true(isDue(null))
  t.false(isDue(['src/raft/core.ts', 'native/test/append_test.cc']))
})

test('jobs that need spare time come last, the products take turns, and --all has none', (t) => {
  const scope = { ...usual, changedFiles: ['src/toolkit/index.ts'] }
  const jobs = jobsOf(scope).filter(({ skip }) => skip === undefined)

  const last = jobs.slice(jobs.findIndex(({ ifTimeAllows }) => ifTimeAllows))

  t.true(last.every(({ ifTimeAllows }) => ifTimeAllows))
  t.deepEqual(
    last.slice(0, 3).map(({ name }) => name.split('/')[2]),
    ['caxton', 'ceptra', 'craton'],
  )
  t.false(jobsOf({ ...scope, runsAll: true }).some(({ ifTimeAllows }) => ifTimeAllows))
})

test('no two jobs have the same name, under which their results are saved', (t) => {
  const names = jobsOf({ ...usual, runsAll: true }).map(({ name }) => name)

  t.deepEqual([...new Set(names)], names)
})

test('whatever a run leaves out is a skipped job with a reason, the release tests too', (t) => {
  const [usualJobs, allJobs] = [jobsOf(usual), jobsOf({ ...usual, runsAll: true })]
  const listed = [{ jobs: usualJobs.map(({ name, command }) => ({ name, command })) }]
  const names = usualJobs.map(({ name }) => name)

  const ofNpmScripts = ['unit', 'database', 'smoke', 'house'].flatMap(filesOf)
  t.deepEqual([...new Set([...ofNpmScripts, ...filesIn(listed)])].sort(), testFiles())
  t.deepEqual(
    allJobs.filter(({ name, skip }) => !names.includes(name) || skip?.includes('--all') === true),
    [],
  )
  t.true(usualJobs.every(({ environment }) => environment?.['CLUSTOR_TEST_ALL'] === 'false'))
  t.true(allJobs.every(({ environment }) => environment?.['CLUSTOR_TEST_ALL'] === 'true'))
  t.true(usualJobs[0]?.command.includes('--changed'))
  t.false(allJobs[0]?.command.includes('--changed'))
})

test('no job of tests has an empty list of files, which would run npm test again', (t) => {
  t.deepEqual(
    jobsOf(usual).filter(({ command }) => command.at(-1) === '--no-build'),
    [],
  )
})

test('edited, moved and new files have changed, and deleted ones are not listed', (t) => {
  const folder = temporaryDirectory(t)
  const git = (words: string): Buffer => execFileSync('git', words.split(' '), { cwd: folder })
  const write = (name: string, text = name): void => writeFileSync(join(folder, name), text)
  for (const name of ['kept', 'edited', 'before', 'deleted']) write(name)
  write('package.json', '{ "version": "1.0.0" }')
  git('init -q')
  git('add .')
  git('-c user.name=a -c user.email=a@example.com -c commit.gpgSign=false commit -qm first')
  write('edited', 'again in 1.1.0')
  write('package.json', '{ "version": "1.1.0" }')
  renameSync(join(folder, 'before'), join(folder, 'moved'))
  rmSync(join(folder, 'deleted'))
  git('add .')
  write('new ä')

  t.deepEqual(changedFiles('HEAD', folder), ['edited', 'moved', 'package.json', 'new ä'])
  t.deepEqual(changedBeyondVersion('HEAD', folder), ['edited', 'moved', 'new ä'])
  t.is(changedFiles('unknown', folder), null)
})

test("ESLint reads the engine's source and all changed code, and Prettier all changed files", (t) => {
  const pathsOf = (changed: string[] | null): string[][] =>
    styleChecks(changed).map(({ command }) =>
      command.slice(1).filter((word) => !/^(--.*|0|warn|src\/services\/)$/.test(word)),
    )
  const changed = ['src/a.ts', 'src/services/craton/b.ts', 'test/c.ts', 'd.mjs', 'e.json']

  t.deepEqual(pathsOf(changed), [
    ['src', 'test/c.ts', 'd.mjs'],
    ['src/services/craton/b.ts'],
    changed,
  ])
  t.deepEqual(pathsOf([]), [['src']])
  t.deepEqual(pathsOf(null), [['.'], ['src/services'], ['.']])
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
