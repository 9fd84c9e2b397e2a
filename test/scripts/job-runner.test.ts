import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { importScript, packageRoot } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

interface Options {
  readonly deadlines?: Readonly<Record<'lastStart' | 'cutOff' | 'end', number>>
  readonly savedFile?: string
}

const { treeHash } = (await importScript('ci/saved-results.mjs')) as {
  treeHash: (folder: string) => string | null
}

/** A process of its own keeps the runner's verdicts out of this test's output. Its clock stands at zero. */
const program = `
  import { JobRunner } from './scripts/ci/jobs.mjs'
  import { SavedResults } from './scripts/ci/saved-results.mjs'
  const { jobs, deadlines, savedFile } = JSON.parse(process.argv[1])
  process.uptime = () => 0
  const runner = new JobRunner({ deadlines, saved: savedFile && new SavedResults(savedFile) })
  await runner.runStage({ jobs, atOnce: 1, buildsItself: true })
  const verdictOf = (result) => ['failed', 'skipped', 'passed'].find((name) => result[name] > 0)
  console.log(runner.results.map(verdictOf).join())`

function verdictsOf(jobs: readonly object[], options: Options): string[] | undefined {
  const words = ['--input-type=module', '--eval', program, JSON.stringify({ jobs, ...options })]
  const output = execFileSync(process.execPath, words, { cwd: packageRoot, encoding: 'utf8' })
  return output.trim().split('\n').at(-1)?.split(',')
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

test('an interrupted run continues with the job that had not ended, and keeps its failures', (t) => {
  const folder = temporaryDirectory(t)
  const [savedFile, trace] = [join(folder, 'results.json'), join(folder, 'trace')]
  const jobs = ['printf a', '! printf b', 'printf c'].map((each) => job(`${each} >>'${trace}'`))
  verdictsOf(jobs.slice(0, 2), { savedFile })

  t.deepEqual(verdictsOf(jobs, { savedFile }), ['passed', 'failed', 'passed'])
  t.is(readFileSync(trace, 'utf8'), 'abc')
})

test("a tree's hash changes with its sources, and not with its index or ignored files", (t) => {
  const folder = temporaryDirectory(t)
  t.is(treeHash(folder), null)
  execFileSync('git', ['init', '-q'], { cwd: folder })
  writeFileSync(join(folder, '.gitignore'), 'build\n')
  writeFileSync(join(folder, 'source'), 'one')
  const first = treeHash(folder)

  execFileSync('git', ['add', 'source'], { cwd: folder })
  mkdirSync(join(folder, 'build'))
  writeFileSync(join(folder, 'build', 'output'), '')
  t.is(treeHash(folder), first)

  writeFileSync(join(folder, 'source'), 'two')
  t.not(treeHash(folder), first)
})
