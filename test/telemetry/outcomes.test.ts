import test from 'ava'
import { ClustorError } from '../../src/base/errors.js'
import type { ErrorCode } from '../../src/base/errors.js'
import { FailedWrites } from '../../src/telemetry/failed-writes.js'
import { HealthChecks } from '../../src/telemetry/health.js'
import { Descriptors, heapUse } from '../../src/telemetry/process-resources.js'
import { ProgressWatch } from '../../src/telemetry/progress-watch.js'
import type { WatchedPartition } from '../../src/telemetry/progress-watch.js'
import { rankReasons } from '../../src/telemetry/ranking.js'
import type { ReportedReason } from '../../src/telemetry/ranking.js'
import { reasonTable } from '../../src/telemetry/reasons.js'
import { levelOf } from '../../src/telemetry/resources.js'
import { SettingExchange } from '../../src/telemetry/setting-exchange.js'

const hourMs = 3_600_000

/** Every activity is one entry behind the previous one. */
const busy = (index: number): WatchedPartition => ({
  ...{ partition: 'orders', role: 'leader' },
  ...{ lastIndex: index + 3, commitIndex: index + 2, appliedIndex: index + 1 },
  snapshots: { index, isDue: true, progress: null, backup: { index, progress: null } },
})

const overdue = (watch: ProgressWatch, status: WatchedPartition, nowMs: number): string[] =>
  watch
    .look([status], { backups: true }, nowMs)
    .flatMap(({ activity, isOverdue }) => (isOverdue ? activity : []))

test('work is overdue when it stands still, however far behind it is while it advances', (t) => {
  const watch = new ProgressWatch(10_000)

  t.deepEqual(overdue(watch, busy(1), 0), [])
  t.deepEqual(overdue(watch, busy(2), hourMs), [])
  t.deepEqual(overdue(watch, busy(2), hourMs + 30_000), ['commit'])
  t.deepEqual(overdue(watch, busy(2), 2 * hourMs), ['commit', 'apply', 'snapshot', 'backup'])
})

test('work that arrives after an idle hour is not overdue', (t) => {
  const watch = new ProgressWatch(10_000)
  const idle = { ...busy(0), lastIndex: 0, commitIndex: 0, appliedIndex: 0 }

  overdue(watch, idle, 0)

  t.deepEqual(overdue(watch, { ...idle, lastIndex: 1 }, hourMs), [])
})

test('writes are failing only without a success, and not because of load or an election', (t) => {
  const failing = (code: ErrorCode): FailedWrites => {
    const writes = new FailedWrites()
    for (const atMs of [0, 1_000, 2_000]) writes.failed(new ClustorError(code, 'no'), atMs)
    return writes
  }
  const recovered = failing('ERR_TOO_LARGE')
  recovered.succeeded()

  t.like(failing('ERR_TOO_LARGE').streak(2_000), { count: 3 })
  t.is(failing('ERR_TOO_LARGE').streak(13_000), null)
  for (const writes of [recovered, failing('ERR_BUSY'), failing('ERR_NOT_LEADER')])
    t.is(writes.streak(2_000), null)
})

test('the heap and the descriptors are measured, and are low before they are exhausted', (t) => {
  for (const use of [heapUse(), ...new Descriptors().use()]) {
    const at = (share: number): string => levelOf({ ...use, used: share * (use.limit ?? 0) })

    t.true(use.used > 0 && use.used < (use.limit ?? 0))
    t.deepEqual([at(0.5), at(0.9), at(1)], ['ok', 'low', 'exhausted'])
  }
})

test('encryption is compared, and so is TLS, although such nodes cannot connect', (t) => {
  const exchange = new SettingExchange({
    ...{ node: 'n1', settings: { keysFile: 'not set', tls: 'not set', newer: '1' } },
    peers: () => ['n2', 'n3'],
    peersRequiringTls: () => ['n3'],
    channel: (_, listener) => {
      listener.receive('n2', Buffer.from('{"keysFile":"set","tls":"not set"}'))
      return { send: () => true }
    },
  })

  t.deepEqual(
    exchange.differences().map(({ option }) => option),
    ['keysFile', 'tls'],
  )
})

const told = (
  toldBy: string,
  code: keyof typeof reasonTable,
  subject: string,
  evidence = {},
): ReportedReason => ({
  ...{ toldBy, code, subject, evidence },
  sentence: `${toldBy} ${code} ${subject}`,
  help: reasonTable[code].help,
})

test('a blocked event loop explains why its node is missed, and why it misses the others', (t) => {
  const problems = rankReasons(
    [
      told('n1', 'node-unreachable', 'n2', { node: 'n2' }),
      told('n2', 'node-unreachable', 'n3', { node: 'n3' }),
      told('n2', 'event-loop-lag', 'n2', { lagMs: 4_000 }),
    ],
    ['n1', 'n2', 'n3'],
  )

  t.deepEqual(
    problems.map(({ cause }) => cause.sentence.split(':')[0]),
    ['n2 is running but does not answer'],
  )
})

test('a remedy drains one node at most, and none while another is down', (t) => {
  const slow = (node: string): ReportedReason => told(node, 'disk-slow', node)
  const drains = (...reasons: ReportedReason[]): number =>
    rankReasons(reasons).filter(({ cause }) => cause.help.includes('nodes drain')).length

  t.is(drains(slow('n1')), 1)
  t.is(drains(slow('n1'), slow('n2')), 0)
  t.is(drains(slow('n1'), told('n1', 'node-unreachable', 'n3', { node: 'n3' })), 0)
})

test('a readiness check with an unknown status is unhealthy', async (t) => {
  const checks = new HealthChecks()
  checks.add('shop', () => ({ status: 'down' as never }))

  const report = await checks.report()

  t.is(report.status, 'unhealthy')
  t.regex(report.checks['shop']?.message ?? '', /unknown status "down"/)
})
