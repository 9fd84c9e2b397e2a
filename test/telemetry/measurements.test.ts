import { EventEmitter } from 'node:events'
import { statfsSync } from 'node:fs'

import test from 'ava'

import { callTableOf } from '../../src/apply/call-table.js'
import { Output } from '../../src/cli/output.js'
import { defineMachine, memory } from '../../src/index.js'
import { DiskSpace } from '../../src/node/common/disk-space.js'
import { Volume } from '../../src/node/common/volume.js'
import { droppedLines } from '../../src/telemetry/dropped-lines.js'
import { LagClock } from '../../src/telemetry/lag-clock.js'
import { uncleanExit } from '../../src/telemetry/last-state.js'
import { LeveledLogger } from '../../src/telemetry/log-level.js'
import { rankReasons } from '../../src/telemetry/ranking.js'
import { explain } from '../../src/telemetry/reasons.js'
import { RecentEvents } from '../../src/telemetry/recent-events.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { fine, fineOrders } from './healthy-facts.js'

test('a slow call is recorded by name, in place of the stall that it causes', async (t) => {
  const block = (): string => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 110)
  const { commands, queries, machine } = loneReplica(
    defineMachine({
      storage: memory(),
      initial: () => ({}),
      commands: { bill: block },
      queries: { report: block },
    }),
  )
  const events = new RecentEvents()
  callTableOf(machine).onSlowCall = (call) => {
    events.add({ kind: 'slow-call', ...call })
    events.add({ kind: 'stall', durationMs: 2 * call.durationMs })
  }

  await Promise.all([commands.bill(), queries.report()])

  t.deepEqual(
    events
      .facts()
      .map(({ name }) => name)
      .sort(),
    ['command bill', 'query report'],
  )
})

test('lag is the age of the oldest missing entry, however many are missing', (t) => {
  const [thin, busy] = [new LagClock(), new LagClock()]

  for (let second = 1; second <= 35; second++) {
    thin.note(10 * second, 2 * second, 1_000 * second)
    busy.note(100_000 * second, 100_000 * second - 50_000, 1_000 * second)
  }

  t.deepEqual([thin.lagMsOf(70, 35_000), busy.lagMsOf(3_450_000, 35_000)], [27_000, 0])
})

test('a node that was killed for its memory says so, although its heap was small', (t) => {
  const { sentence, help } = uncleanExit('n1', {
    atMs: 0,
    heap: { resource: 'heap', used: 20, limit: 100 },
    memory: { resource: 'memory', used: 190 * 2 ** 20, limit: 192 * 2 ** 20 },
  })

  t.regex(sentence, /used 190 of 192 MiB of memory/)
  t.regex(help, /Raise the memory limit/)
})

test('inodes are measured, and their lack is the cause of a full disk', async (t) => {
  const disk = new DiskSpace(new Volume('.'))
  const resources = [{ resource: 'inodes', used: 500, limit: 500 }]

  await disk.look()
  const reasons = explain({
    ...fine,
    partitions: [{ ...fineOrders, diskFull: 'ENOSPC' }],
    resources,
  })

  t.is(disk.inodes !== null, statfsSync('.').files > 0)
  t.like(rankReasons(reasons.map((reason) => ({ ...reason, toldBy: 'n1' }))), [
    { cause: { subject: 'inodes' }, consequences: [{ code: 'disk-full' }] },
  ])
})

function openTerminal() {
  const written: unknown[] = []
  const stream = () =>
    Object.assign(new EventEmitter(), { isTTY: true, write: (text: unknown) => written.push(text) })
  const streams = { stdout: stream(), stderr: stream() }
  const output = new Output({ ...streams, env: {} } as unknown as NodeJS.Process)
  return { ...streams, written, output }
}

test('a line that a node cannot log is dropped and counted', (t) => {
  const { output, stdout, stderr } = openTerminal()
  const before = droppedLines.count
  const fail = (): never => {
    throw new Error('the log service is down')
  }
  output.useAsLog()

  for (const stream of [stdout, stderr])
    stream.emit('error', Object.assign(new Error('full'), { code: 'ENOSPC' }))
  new LeveledLogger({ info: fail, warn: fail, error: fail }).warn({}, 'slow')

  t.is(droppedLines.count, before + 3)
})

test('output escapes control characters, but not its own styles', async (t) => {
  const { output, written } = openTerminal()

  output.line(output.bold('\x1b[2J'))
  output.note('\r')
  await output.write('\x9b')

  t.deepEqual(written, ['\x1b[1m\\u001b[2J\x1b[0m\n', '\\u000d\n', '\\u009b'])
})
