import test from 'ava'
import { importScript, projectFiles } from '../house/project.js'

interface Job {
  readonly name: string
}

interface Plan {
  readonly safetyJobs: (commit: number) => Job[]
  readonly rotatedShares: (commit: number) => Job[][]
}

interface Steps {
  readonly skipsIn: (text: string) => string[]
}

const { safetyJobs, rotatedShares } = (await importScript('ci-plan.mjs')) as Plan
const { skipsIn } = (await importScript('steps.mjs')) as Steps
const namesOf = (jobs: readonly Job[]): string[] => jobs.map(({ name }) => name)

test('every safety and upgrade file runs on every commit', (t) => {
  const files = projectFiles(['test', 'src/services'], ['.ts']).filter((file) =>
    /\/(process|packaging)\/(safety-.*|upgrade)\.test\.ts$/.test(file),
  )
  const always = namesOf(safetyJobs(1))

  t.true(files.length >= 4)
  t.deepEqual(
    files.filter((file) => !always.includes(file)),
    [],
  )
})

test('a long file belongs to one job, and to the same share on every commit', (t) => {
  const filesOf = (commit: number): string[][] =>
    rotatedShares(commit).map((jobs) => namesOf(jobs).filter((name) => name.endsWith('.ts')))
  const all = [...filesOf(1).flat(), ...namesOf(safetyJobs(1))]

  t.deepEqual(filesOf(100), filesOf(1))
  t.is(new Set(all).size, all.length)
  t.true(
    all.includes('test/replica/chaos.test.ts') && all.includes('test/packaging/tarball.test.ts'),
  )
})

test('skipped tests are found with their reasons', (t) => {
  const output =
    '  ✔ one\n  \u001b[33m- [skip] two (needs weed)\u001b[39m\n  ─\n\n  1 test skipped\n'

  t.deepEqual(skipsIn(output), ['- [skip] two (needs weed)'])
})
