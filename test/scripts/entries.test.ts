import test from 'ava'
import { importScript } from '../house/project.js'

interface Entries {
  readonly groupsOf: (files: string[]) => string[][]
  readonly runInWorkers: (
    files: string[],
    atOnce: number,
  ) => Promise<{ exitCode: number; text: string; times: { file: string }[] }>
}

interface Steps {
  readonly countsIn: (text: string) => unknown
  readonly skipsIn: (text: string) => string[]
  readonly withoutPassedTests: (text: string) => string
}

const { groupsOf, runInWorkers } = (await importScript('suite/entries.mjs')) as Entries
const { countsIn, skipsIn, withoutPassedTests } = (await importScript('steps.mjs')) as Steps

test('files share a worker one after the other, and a failure names its file and stops no other test', async (t) => {
  const files = ['test/scripts/fixtures/first.ts', 'test/scripts/fixtures/second.ts']

  const { exitCode, text, times } = await runInWorkers(files, 1)

  t.is(exitCode, 1)
  t.deepEqual(countsIn(text), { passed: 4, failed: 1 }, text)
  t.deepEqual(skipsIn(text), [`- [skip] ${files[0]} › is skipped (needs a reason)`])
  t.regex(withoutPassedTests(text), /fixtures\/first\.ts › fails on purpose/)
  t.notRegex(withoutPassedTests(text), /the same title/)
  t.deepEqual(
    times.map(({ file }) => file),
    files,
  )
})

test('a file that replaces a global has a worker of its own', (t) => {
  const [codecs, ...others] = ['codecs', 'key-ring', 'teardown'].map(
    (name) => `test/wal/${name}.test.ts`,
  )

  t.deepEqual(groupsOf([codecs!, ...others]), [others, [codecs]])
})
