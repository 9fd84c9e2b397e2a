import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { packageRoot } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

interface Options {
  readonly deadlines?: Readonly<Record<'lastStart' | 'cutOff' | 'end', number>>
  /** The checkout whose files are the inputs, and the folder of the history. */
  readonly root?: string
  readonly historyFolder?: string
  readonly reusesResults?: boolean
  readonly variables?: Readonly<Record<string, string>>
}

/** A process of its own keeps the runner's verdicts out of this test's output. Its clock stands at zero. */
const program = `
  import { hashFiles } from './scripts/ci/checkout.mjs'
  import { History } from './scripts/ci/history.mjs'
  import { JobInputs } from './scripts/ci/inputs.mjs'
  import { JobRunner } from './scripts/ci/jobs.mjs'
  import { SavedResults } from './scripts/ci/saved-results.mjs'
  const { jobs, root, historyFolder, variables, ...options } = JSON.parse(process.argv[1])
  process.uptime = () => 0
  Object.assign(process.env, variables)
  const files = root && hashFiles(root)
  const checkout = root && { root, files, inputs: new JobInputs(root, Object.keys(files)) }
  const saved = root && new SavedResults(new History(historyFolder), checkout)
  const runner = new JobRunner({ ...options, saved })
  const verdicts = []
  for (const job of jobs) {
    const count = runner.results.length
    await runner.runStage({ jobs: [job], atOnce: 1, buildsItself: true })
    const result = runner.results[count]
    verdicts.push(result ? ['failed', 'skipped', 'passed'].find((name) => result[name] > 0) : 'reused')
  }
  console.log(verdicts.join())`

function verdictsOf(jobs: readonly object[], options: Options): string[] | undefined {
  const words = ['--input-type=module', '--eval', program, JSON.stringify({ jobs, ...options })]
  const output = execFileSync(process.execPath, words, { cwd: packageRoot, encoding: 'utf8' })
  return output.trim().split('\n').at(-1)?.split(',')
}

/** A checkout with one file, `source`, on a machine without a history. */
function newCheckout(t: ExecutionContext): Required<Pick<Options, 'root' | 'historyFolder'>> {
  const root = temporaryDirectory(t)
  execFileSync('git', ['init', '-q'], { cwd: root })
  writeFileSync(join(root, '.gitignore'), 'build\n')
  writeFileSync(join(root, 'source'), 'one')
  return { root, historyFolder: temporaryDirectory(t) }
}

const job = (script: string): object => ({ name: script, command: ['sh', '-c', script] })
const extraJob = (script: string): object => ({ ...job(script), ifTimeAllows: true })

test('late in a run, only the jobs that need spare time are skipped', (t) => {
  const jobs = [extraJob('false'), job('true')]
  const deadlines = { lastStart: 0, cutOff: 600, end: 600 }

  t.deepEqual(verdictsOf(jobs, { deadlines }), ['skipped', 'passed'])
  t.deepEqual(verdictsOf(jobs, { deadlines: { ...deadlines, lastStart: 1 } }), ['failed', 'passed'])
})

test('a job that the run cuts off is skipped, but one that reaches its own limit fails', (t) => {
  const hanging = extraJob('sleep 600')
  const jobs = [hanging, { ...hanging, secondsMax: 0.05 }, job('sleep 600')]

  const verdicts = verdictsOf(jobs, { deadlines: { lastStart: 0.1, cutOff: 0.1, end: 0.1 } })

  t.deepEqual(verdicts, ['skipped', 'failed', 'failed'])
})

test('what a job leaves running ends with it', (t) => {
  const trace = join(temporaryDirectory(t), 'trace')

  t.deepEqual(verdictsOf([job(`(sleep 10; : >'${trace}') &`)], {}), ['passed'])
  t.false(existsSync(trace))
})

test('another clone reuses a pass, but runs a failed job and one that is never reused', (t) => {
  const first = newCheckout(t)
  const trace = join(temporaryDirectory(t), 'trace')
  const traced = (script: string): object => job(`${script} >>'${trace}'`)
  const always = { ...traced('printf c'), isNeverReused: true }
  const jobs = [traced('printf a'), traced('! printf b'), always]
  verdictsOf(jobs, first)

  const verdicts = verdictsOf(jobs, { ...first, root: newCheckout(t).root })

  t.deepEqual(verdicts, ['reused', 'failed', 'passed'])
  t.is(readFileSync(trace, 'utf8'), 'abcbc')
})

test('a pass is reused only with the same files, command and variables', (t) => {
  const checkout = newCheckout(t)
  const passing = job('true')
  verdictsOf([passing], checkout)
  execFileSync('git', ['add', 'source'], { cwd: checkout.root })
  mkdirSync(join(checkout.root, 'build'))
  writeFileSync(join(checkout.root, 'build', 'output'), '')
  const variants = [
    passing,
    { ...passing, command: ['sh', '-c', ':'] },
    { ...passing, environment: { RAFT_SEED: '2' } },
  ]

  t.deepEqual(verdictsOf(variants, checkout), ['reused', 'passed', 'passed'])
  t.deepEqual(verdictsOf([passing], { ...checkout, variables: { SQL_SEEDS: '9' } }), ['passed'])
  t.deepEqual(verdictsOf([passing], { ...checkout, reusesResults: false }), ['passed'])
  writeFileSync(join(checkout.root, 'source'), 'two')
  t.deepEqual(verdictsOf([passing], checkout), ['passed'])
})

test('a pass with --all replaces the usual job, but not the reverse', (t) => {
  const usual = { ...job('true'), environment: { CLUSTOR_TEST_ALL: 'false' } }
  const withAll = { ...usual, environment: { CLUSTOR_TEST_ALL: 'true' } }

  t.deepEqual(verdictsOf([withAll, usual], newCheckout(t)), ['passed', 'reused'])
  t.deepEqual(verdictsOf([usual, withAll], newCheckout(t)), ['passed', 'passed'])
})

test('a pass with --all does not hide a failure of the usual job on the same files', (t) => {
  const checkout = newCheckout(t)
  const script = job('test "$CLUSTOR_TEST_ALL$OTHER" != false')
  const withAll = { ...script, environment: { CLUSTOR_TEST_ALL: 'true' } }
  const usual = { ...script, environment: { CLUSTOR_TEST_ALL: 'false' } }
  const other = { ...script, environment: { ...usual.environment, OTHER: 'yes' } }
  verdictsOf([withAll, usual, other], { ...checkout, reusesResults: false })

  t.deepEqual(verdictsOf([usual], checkout), ['failed'])
})

test('a pass is not reused after a failure with other variables', (t) => {
  const checkout = newCheckout(t)
  const usual = job('test -z "$FAILS"')
  const jobs = [usual, { ...usual, environment: { FAILS: 'yes' } }, usual, usual]

  t.deepEqual(verdictsOf(jobs, checkout), ['passed', 'failed', 'passed', 'reused'])
})

test('a pass is not reused if an input was edited during its run', (t) => {
  const checkout = newCheckout(t)
  const source = join(checkout.root, 'source')
  const editing = job(`printf two >'${source}'`)
  verdictsOf([editing], checkout)
  writeFileSync(source, 'one')

  t.deepEqual(verdictsOf([editing], checkout), ['passed'])
})

test('a job that had no time waits for a change of its inputs, or for --all', (t) => {
  const checkout = newCheckout(t)
  const jobs = [extraJob('true')]
  verdictsOf(jobs, { ...checkout, deadlines: { lastStart: 0, cutOff: 600, end: 600 } })

  t.deepEqual(verdictsOf(jobs, checkout), ['skipped'])
  t.deepEqual(verdictsOf([job('true')], checkout), ['passed'])
})

test('a damaged history only makes a job run again', (t) => {
  const checkout = newCheckout(t)
  verdictsOf([job('true')], checkout)
  for (const name of readdirSync(checkout.historyFolder))
    writeFileSync(join(checkout.historyFolder, name), '[{"inputs":')

  t.deepEqual(verdictsOf([job('true'), job('true')], checkout), ['passed', 'reused'])
})
