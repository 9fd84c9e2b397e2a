// The worked examples of the CEPtra specification; docs/vectors.md lists where ceptra differs.
import test from 'ava'
import { judgeShadows } from '../cluster/shadow-gate.js'
import { ringBudget } from '../engine/budget.js'
import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import { horizonOf, stallOf } from '../engine/horizon.js'
import { NumberSeries, paneOf } from '../engine/panes.js'
import { Partition } from '../engine/partition.js'
import type { SettingsChange } from '../engine/settings.js'
import { defaultSettings } from '../engine/settings.js'
import { isCheckpointDue, Schedule } from '../node/maintenance.js'
import { gate } from '../node/readiness.js'
import { queries } from '../partition/queries.js'
import { Rate } from '../partition/rate.js'
import { TestEngine } from './support/engine.js'

/** The vectors of the watermark describe versions from before the gate `ceptra-alert-lifecycle`. */
const legacy = { bounded: true }

const change = (engine: TestEngine, body: SettingsChange): unknown =>
  engine.apply('settings', JSON.stringify(body), 0)

function sendAt(engine: TestEngine, leaderMs: number, ...events: object[]) {
  engine.leaderMs = leaderMs
  return engine.send(events)
}

test('dedup: with a window of 2 s an id is fresh at 1000, a duplicate at 2000, and still one at 5100', (t) => {
  const engine = new TestEngine()
  change(engine, { patch: { dedup_window_ms: 2_000 } })

  t.like(sendAt(engine, 1_000, { id: 'a' }), { accepted: 1 })
  for (const leaderMs of [2_000, 5_100])
    t.deepEqual(sendAt(engine, leaderMs, { id: 'a' }).duplicates, [{ offset: 0, index: 4 }])
  for (const leaderMs of [400_000, 403_000]) sendAt(engine, leaderMs, { id: `at ${leaderMs}` })
  t.like(engine.send([{ id: 'a', time: 1_000, amount: 1 }]), { accepted: 1, late: [0] })
})

test('dedup: the same id with another payload is divergent, and so are other events under the key of a request', (t) => {
  const engine = new TestEngine()
  engine.send([{ id: 'a', amount: 1, tags: [1, 2] }], 'key')
  decodeState(engine.partition, encodeState(engine.partition))

  const { duplicates } = engine.send([
    '{ "tags": [1, 2], "amount": 1.0, "id": "a" }',
    { id: 'a', amount: 2, tags: [1, 2] },
    { id: 'a', amount: 1, tags: [2, 1] },
  ])

  t.deepEqual(
    duplicates.map(({ divergent }) => divergent),
    [undefined, true, true],
  )
  t.like(engine.send([{ id: 'b' }], 'key'), { duplicates: [{ index: 3, divergent: true }] })
  t.like(engine.view, { taken: 1, divergent: 3 })
})

test('dedup: 512 ids stay at 5 events a second, and at most 50 when there is memory for 50', (t) => {
  const engine = new TestEngine()
  const event = (number: number) => ({ id: `e${1_000 + number}` })
  change(engine, { patch: { dedup_window_ms: 10_000 } })
  sendAt(engine, 0, ...Array.from({ length: 512 }, (_, number) => event(number)))

  for (let step = 1; step <= 50; step++) sendAt(engine, 200 * step, event(512 + step))
  t.is(engine.view.dedupSize, 562)
  change(engine, { patch: { dedup_bytes_max: 50 * 42 } })
  for (let step = 51; step <= 150; step++) {
    sendAt(engine, 200 * step, event(512 + step))
    t.true(engine.view.dedupSize <= 50)
  }
})

test('watermark: 3.0 s at 300 ms gives 100 ms, 3.2 s at 500 ms gives 300 ms, and a replay asks no clock', (t) => {
  const engine = new TestEngine(undefined, undefined, legacy)
  sendAt(engine, 300, { id: 'a', time: 3_000 })
  t.like(engine.view.bundles, [{ watermark: 100 }])
  sendAt(engine, 500, { id: 'b', time: 3_200 })
  t.like(engine.view.bundles, [{ watermark: 300 }])

  const again = new Partition('p0')
  const { now } = Date
  let calls = 0
  Date.now = () => ++calls
  try {
    for (const [at, entry] of engine.log.entries()) again.apply(entry, at + 1)
  } finally {
    Date.now = now
  }
  t.is(calls, 0)
  t.is(digestOf(again), digestOf(engine.partition))
})

test('lateness: without any allowance a quantile drops 900 ms after 1000 ms, counts it and records it', (t) => {
  const engine = new TestEngine(
    'quantile_over_time(0, amount[1m])',
    '{lateness: 0, guard: 0, correction: 0}',
    legacy,
  )

  const { late } = sendAt(
    engine,
    1_000,
    { id: 'a', time: 1_000, amount: 5 },
    { id: 'b', time: 900, amount: 1 },
  )

  t.deepEqual(late, [1])
  t.like(engine.view.bundles, [{ lateByReason: { NON_RETRACTABLE_FINALIZED: 1, FINALIZED: 0 } }])
  t.deepEqual(
    queries.late(engine.partition, null).map(({ id, query, index }) => [id, query, index]),
    [['b', 'q', 3]],
  )
  t.is(engine.valueAfter({ id: 'c', amount: 7 }), 5)
})

test('skew: 10 s ahead of the clock is refused and leaves nothing; 2000 s behind it is taken and counted', (t) => {
  const engine = new TestEngine(undefined, undefined, legacy)

  t.like(sendAt(engine, 0, { id: 'a', time: 10_000, amount: 1 }), {
    refused: [{ reason: 'FUTURE_SKEW' }],
  })
  t.like(engine.view, { futureSkew: 1, dedupSize: 0, bundles: [{ lanes: 0, watermark: null }] })
  sendAt(engine, 2_000_000, { id: 'a', time: 0 })
  engine.apply('tick', '', 3_000_000)
  t.like(engine.view, { taken: 1, pastSkew: 1, bundles: [{ watermark: -2_000 }] })
})

test('windows: 200 ms in panes of 100 ms sum to 5, 8 and 7', (t) => {
  const series = new NumberSeries({ paneMs: 100, count: 2 })
  const sumAfter = (value: number, timeMs: number): number => {
    series.add(paneOf(timeMs, 100), timeMs, value)
    return series.value(paneOf(timeMs, 100), 'sum_over_time')
  }

  t.deepEqual([sumAfter(5, 100), sumAfter(3, 150), sumAfter(7, 450)], [5, 8, 7])
})

test('windows: distinct values survive a snapshot', (t) => {
  const engine = new TestEngine('sum(distinct_over_time(user, amount[1m]))')
  engine.send(['a', 'b', 'a'].map((user, id) => ({ id: `e${id}`, user, amount: 1 })))

  decodeState(engine.partition, encodeState(engine.partition))

  t.is(engine.valueAfter({ id: 'c', user: 'c', amount: 1 }), 3)
})

test('windows: 500 ms in panes of 100 ms for 32 series are 5 panes, 160 slots, 10,240 bytes', (t) => {
  t.deepEqual(ringBudget({ retentionMs: 500, paneMs: 100, series: 32 }), {
    panes: 5,
    slots: 160,
    bytes: 10_240,
  })
})

test('horizon: it is the earliest of its bundles, and stalls at twice the allowance', (t) => {
  const alone = horizonOf([{ watermark: 200, correctionMs: 10 }])

  t.is(
    horizonOf([
      { watermark: 120, correctionMs: 10 },
      { watermark: 150, correctionMs: 30 },
    ]),
    110,
  )
  t.deepEqual(stallOf(alone, 300, 30), { lagMs: 110, thresholdMs: 60 })
  t.is(stallOf(alone, 200, 30), null)
})

test('horizon: a bundle whose events lag stalls it, and one whose events are rare does not', (t) => {
  const engine = new TestEngine(undefined, undefined, legacy)
  engine.install(
    engine.text
      .replace('name: echo', 'name: rare')
      .replace('{labels:', '{when: has(payload.rare), labels:'),
  )

  engine.send([{ id: 'a', rare: true, time: engine.leaderMs - 600_000 }, { id: 'b' }])
  t.like(engine.view.stall, { lagMs: 660_250 })
  engine.send([{ id: 'c', rare: true }])
  sendAt(engine, engine.leaderMs + 86_400_000, { id: 'd' })
  t.like(engine.view, { stall: null, horizon: engine.leaderMs - 62_250 })
})

test('rate: events at 1000, 2000 and 3200 ms are 0.9667 a second', (t) => {
  const rate = new Rate()

  for (const [count, atMs] of [1_000, 2_000, 3_200].entries()) rate.note(count, atMs)

  t.is(rate.perSecond.toFixed(9), '0.966666667')
})

test('checkpoints: at 4 bytes a second, one of 2 bytes is taken, the next skipped at 100 ms and taken at 1500 ms', (t) => {
  const busy = { logBytes: 2 ** 20, pausedFor: null }

  t.true(isCheckpointDue({ ...busy, bytes: 0, ageMs: null }, 4))
  t.false(isCheckpointDue({ ...busy, bytes: 2, ageMs: 100 }, 4))
  t.true(isCheckpointDue({ ...busy, bytes: 2, ageMs: 1_500 }, 4))
})

test('checkpoints: after a full one at 0, three small increments of log make none due at 2000 ms, three large ones do', (t) => {
  const full = { bytes: 3 * 2 ** 20, ageMs: 2_000, pausedFor: null }

  t.false(isCheckpointDue({ ...full, logBytes: 3 * 2 ** 19 }, 2 ** 30))
  t.true(isCheckpointDue({ ...full, logBytes: 3 * 2 ** 20 }, 2 ** 30))
})

test('checkpoints: one at entry 5, with entries 6 and 7, resumes at 8 with the same state', (t) => {
  const engine = new TestEngine()
  const restored = new Partition('p0')
  for (const id of ['3', '4', '5']) engine.send([{ id, amount: 1 }])
  decodeState(restored, encodeState(engine.partition))
  for (const id of ['6', '7']) engine.send([{ id, amount: 1 }])

  for (const entry of engine.log.slice(restored.appliedIndex))
    restored.apply(entry, restored.appliedIndex + 1)

  t.is(restored.appliedIndex + 1, 8)
  t.is(digestOf(restored), digestOf(engine.partition))
})

test('readiness: 98 of 100 partitions are too few, 99 are enough, and a non-critical one does not count', (t) => {
  const isReady = (failing: number, spared: string[] = []): boolean => {
    const metrics = { apply_lag_ms: 0, replication_lag_ms: 0 }
    const [good, bad] = [
      { ready: true, reasons: [], metrics },
      { ready: false, reasons: ['apply_lag_exceeded'], metrics },
    ] as const
    const reports = Array.from(
      { length: 100 },
      (_, at) => [`p${at}`, at < failing ? bad : good] as const,
    )
    return gate(reports, [], { ...defaultSettings, noncritical_partitions: spared }).ready
  }

  t.deepEqual(
    [isReady(2), isReady(1), isReady(1, ['p0']), isReady(2, ['p0', 'p1'])],
    [false, true, true, true],
  )
})

test('settings: a patch has the heaviest impact of its keys; wal_path and pane_size_q are set elsewhere', (t) => {
  const engine = new TestEngine()
  const patch = { ready_threshold: 0.5, log_retention_ms: 60_000 }

  t.throws(() => change(engine, { patch: { wal_path: '/wal', pane_size_q: 100 } }), {
    message: /CEPTRA_WAL_DIR.*a new version of the bundle/,
  })
  t.like(change(engine, { patch }), {
    version: 2,
    impact: 'Restart',
    changed_keys: ['log_retention_ms', 'ready_threshold'],
  })
  t.like(change(engine, { patch }), { version: 2 })
  for (const wrong of [5, [], { ready_threshold: '1' }, { toString: 1 }])
    t.throws(() => change(engine, { patch: wrong }), { code: 'ERR_SETTING' })
})

test('settings: a rollback from version 3 to 1 is version 4, Reconfigure', (t) => {
  const engine = new TestEngine()
  change(engine, { patch: { ready_threshold: 0.5 } })
  change(engine, { patch: { dedup_window_ms: 5_000 } })
  decodeState(engine.partition, encodeState(engine.partition))

  t.like(change(engine, { rollback: 1 }), {
    version: 4,
    impact: 'Reconfigure',
    values: defaultSettings,
  })
  t.throws(() => change(engine, { rollback: 9 }), { message: /no version 9/ })
})

test('maintenance: the plan at 1000 is 61,000, 31,000 and 86,401,000', (t) => {
  t.deepEqual(new Schedule(1_000).next(defaultSettings), {
    control_snapshot: 61_000,
    checkpoint: 31_000,
    backup_check: 86_401_000,
  })
})

test('activation: ready at 90 of 120 waits for the log, times out after the grace, and passes with an override', (t) => {
  const reports = [{ state: 'Ready', checkpointIndex: 90, updatedAtMs: 0 }] as const
  const judge = (nowMs: number, overrides: string[] = []) =>
    judgeShadows([{ partition: 'p0', headIndex: 120, voterCount: 1, reports }], {
      nowMs,
      graceMs: 600_000,
      overrides,
    })

  t.like(judge(0), { decision: 'Pending', blocked: [{ state: 'WAITING_FOR_WAL' }] })
  t.like(judge(1_200_000), { decision: 'RequiresOverride', blocked: [{ state: 'TIMEOUT' }] })
  t.like(judge(1_200_000, ['p0']), { decision: 'Ready' })
})
