import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { runFixture } from '../support/run-fixture.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

interface Told {
  readonly index: number
  readonly during: { readonly told: number; readonly stalledMs: number }
  readonly after: { readonly stalls: number; readonly stalledMs: number }
  readonly stalls: readonly { readonly durationMs: number; readonly ended: boolean }[]
}

/** Lets the disk of a process hang for a second. */
async function hang(t: ExecutionContext): Promise<Told> {
  const directory = temporaryDirectory(t)
  const hold = join(directory, 'hold')
  const { stdout, stderr, code } = await runFixture(
    new URL('fixtures/hanging-disk.js', import.meta.url),
    [join(directory, 'log'), hold],
    { environment: { CLUSTOR_TEST_HOLD_SYNCS: hold } },
  )
  if (code !== 0) throw new Error(stderr)
  return JSON.parse(stdout) as Told
}

test('W15: a disk that hangs is told once and once more when it answers, and the event loop and appends go on', async (t) => {
  const told = await hang(t)

  t.is(told.index, 2)
  t.is(told.during.told, 1)
  t.true(told.during.stalledMs >= 800)
  t.like(told.after, { stalls: 1, stalledMs: 0 })
  t.deepEqual(
    told.stalls.map(({ ended }) => ended),
    [false, true],
  )
  t.true((told.stalls[1]?.durationMs ?? 0) >= 900)
})
