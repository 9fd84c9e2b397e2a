import test from 'ava'
import { runFixture } from '../support/run-fixture.js'

async function youngMiB(words: readonly string[], nodeFlags: string[] = []): Promise<number> {
  const program = new URL('fixtures/server-heap.js', import.meta.url)
  return Number((await runFixture(program, words, { nodeFlags })).stdout)
}

test('a small young generation grows to 8 MiB under load, and no further', async (t) => {
  t.true((await youngMiB([])) < 8)
  t.is(await youngMiB(['adjust']), 8)
})

test('the young generation of a process with its own flag is left alone', async (t) => {
  t.true((await youngMiB(['adjust'], ['--max-semi-space-size=16'])) > 8)
})
