/** The logs of a thread share their way back to its event loop (native/binding/loop_waker.h). */
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { DurableLog } from '../../src/log.js'
import { runFixture } from '../support/run-fixture.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const payload = Buffer.from('entry')

async function openLogs(t: ExecutionContext, count: number): Promise<DurableLog[]> {
  const directory = temporaryDirectory(t)
  const open = async (_: unknown, number: number): Promise<DurableLog> => {
    const place = { directory: join(directory, String(number)), segmentBytes: 64 * 1024 }
    const { log } = await DurableLog.open(place)
    t.teardown(() => log.close())
    return log
  }
  return Promise.all(Array.from({ length: count }, open))
}

test('busy logs let the event loop turn, however soon their appends complete', async (t) => {
  const logs = await openLogs(t, 8)
  const blocker = new Int32Array(new SharedArrayBuffer(4))
  let [countInTurn, countMax] = [0, 0]
  let turn = setImmediate(function noteTurn() {
    countInTurn = 0
    turn = setImmediate(noteTurn)
  })
  t.teardown(() => clearImmediate(turn))

  const appendAll = async (log: DurableLog): Promise<void> => {
    for (let count = 0; count < 20; count++) {
      await log.append(payload)
      countMax = Math.max(countMax, ++countInTurn)
      // The appends of the other logs complete meanwhile.
      Atomics.wait(blocker, 0, 0, 2)
    }
  }
  await Promise.all(logs.map(appendAll))

  t.true(countMax <= 3 * logs.length, `${countMax} appends completed in one turn`)
})

test('a process lives as long as any of its logs has appends under way', async (t) => {
  const fixture = new URL('fixtures/two-logs.js', import.meta.url)

  const end = await runFixture(fixture, [temporaryDirectory(t)])

  t.like(end, { code: 0, stdout: '50\n' }, end.stderr)
})
