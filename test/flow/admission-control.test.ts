import test from 'ava'
import type { ExecutionContext } from 'ava'
import { AdmissionControl, roomMin } from '../../src/flow/admission-control.js'
import { PidAdmission, pidGains } from '../../src/flow/pid-admission.js'

interface Phase {
  readonly seconds: number
  /** Proposals that come, and those that a disk can take, in a millisecond. */
  readonly arrivals: number
  readonly capacity: number
  /** How long one takes that waits for nobody. */
  readonly wayMs: number
}

interface Seen {
  readonly admitted: number
  readonly refused: number
  /** Of what is possible. */
  readonly throughput: number
  readonly p99Ms: number
  /** Actual time until half of what waited was done, through what was said. */
  readonly retryRatio: number
}

/** One partition whose disk syncs what waits, batch by batch, in steps of a millisecond. */
class Model {
  readonly control: AdmissionControl
  #nowMs = 0
  readonly #queue: { atMs: number; count: number }[] = []
  #waiting = 0
  #served = 0

  constructor(control = new AdmissionControl(100)) {
    this.control = control
  }

  run({ seconds, arrivals, capacity, wayMs }: Phase): Seen {
    const waits: { ms: number; count: number }[] = []
    const hints: { atMs: number; served: number; retryMs: number }[] = []
    const servedAt: number[] = []
    let [admitted, refused, carry, busyUntilMs, served] = [0, 0, 0, 0, 0]
    const firstMs = this.#nowMs
    for (; this.#nowMs < firstMs + seconds * 1_000; this.#nowMs += 1) {
      carry += arrivals * (0.5 + ((this.#nowMs * 7919) % 1000) / 1000)
      const offered = Math.floor(carry)
      carry -= offered
      let taken = 0
      while (taken < offered && this.control.admits(this.#backlog(taken), this.#nowMs)) taken += 1
      if (taken > 0) this.#queue.push({ atMs: this.#nowMs, count: taken })
      this.#waiting += taken
      admitted += taken
      refused += offered - taken
      if (taken < offered && this.#nowMs % 100 === 0) {
        const retryMs = this.control.retryAfterMs(this.#backlog(0), this.#nowMs)
        hints.push({ atMs: this.#nowMs, served: this.#served + this.#waiting / 2, retryMs })
      }
      if (
        this.#nowMs >= busyUntilMs &&
        this.#queue.some(({ atMs }) => atMs + wayMs <= this.#nowMs)
      ) {
        const count = this.#serve(Math.max(1, Math.floor(capacity * 5)), wayMs, waits)
        busyUntilMs = this.#nowMs + count / capacity
        served += count
      }
      servedAt.push(this.#served)
    }
    const ratios = hints.flatMap(({ atMs, served: until, retryMs }) => {
      const at = servedAt.findIndex((count) => count >= until)
      return at === -1 ? [] : [(firstMs + at - atMs) / retryMs]
    })
    const possible = Math.min(arrivals, capacity) * seconds * 1_000
    return {
      admitted,
      refused,
      throughput: served / possible,
      p99Ms: percentile(waits, 0.99),
      retryRatio: ratios.sort((a, b) => a - b)[Math.floor(ratios.length / 2)] ?? 1,
    }
  }

  #serve(countMax: number, wayMs: number, waits: { ms: number; count: number }[]): number {
    let [count, tookMs] = [0, 0]
    while (count < countMax) {
      const [oldest] = this.#queue
      if (oldest === undefined || oldest.atMs + wayMs > this.#nowMs) break
      const part = Math.min(oldest.count, countMax - count)
      tookMs = this.#nowMs - oldest.atMs
      waits.push({ ms: tookMs, count: part })
      oldest.count -= part
      count += part
      if (oldest.count === 0) this.#queue.shift()
    }
    this.#waiting -= count
    this.#served += count
    const done = { entries: count, bytes: count * 100, tookMs }
    this.control.done(done, this.#backlog(0), this.#nowMs)
    return count
  }

  #backlog(more: number): { entries: number; bytes: number } {
    return { entries: this.#waiting + more, bytes: (this.#waiting + more) * 100 }
  }
}

function percentile(waits: readonly { ms: number; count: number }[], part: number): number {
  const sorted = waits.toSorted((a, b) => a.ms - b.ms)
  const total = sorted.reduce((sum, { count }) => sum + count, 0)
  let passed = 0
  return sorted.find(({ count }) => (passed += count) >= total * part)?.ms ?? 0
}

const isKept = (t: ExecutionContext, seen: Seen, p99MsMax = 300): void => {
  t.true(seen.throughput >= 0.9, `throughput ${seen.throughput}`)
  t.true(seen.p99Ms <= p99MsMax, `p99 ${seen.p99Ms} ms`)
  t.true(seen.retryRatio >= 0.5 && seen.retryRatio <= 2, `retryAfterMs: ${seen.retryRatio}`)
}

const near = { seconds: 10, wayMs: 3 }

test('the first burst after a few single writes is sent away only for a moment', (t) => {
  const control = new AdmissionControl(100)
  const none = { entries: 0, bytes: 0 }
  for (const atMs of [0, 5_000]) control.done({ entries: 1, bytes: 20, tookMs: 5 }, none, atMs)
  control.admits(none, 5_010)

  const retryAfterMs = control.retryAfterMs({ entries: 600, bytes: 120_000 }, 5_130)

  t.true(retryAfterMs < 500, `${retryAfterMs} ms`)
})

test('three times what can be done: full throughput, and what is admitted is soon done', (t) => {
  const seen = new Model().run({ ...near, arrivals: 60, capacity: 20 })

  isKept(t, seen)
  t.true(seen.refused > seen.admitted)
})

test('a disk that becomes ten times slower is noticed, and so is one that recovers', (t) => {
  const model = new Model()
  const healthy = model.run({ ...near, arrivals: 10, capacity: 20 })
  const slow = model.run({ ...near, arrivals: 10, capacity: 2 })
  const recovered = model.run({ ...near, arrivals: 10, capacity: 20 })

  t.is(healthy.refused, 0)
  isKept(t, slow, 600)
  t.true(recovered.refused < 1_000)
  isKept(t, recovered, 400)
})

test('over a long way as much is under way as the way holds', (t) => {
  const model = new Model()
  const calm = model.run({ seconds: 10, wayMs: 150, arrivals: 15, capacity: 20 })
  const much = model.run({ seconds: 40, wayMs: 150, arrivals: 60, capacity: 20 })

  t.is(calm.refused, 0)
  isKept(t, much, 600)
})

test('a way that becomes much longer costs throughput for seconds only', (t) => {
  const model = new Model()
  const load = { arrivals: 10, capacity: 20 }
  model.run({ ...load, seconds: 1, wayMs: 3 })
  model.run({ ...load, seconds: 4, wayMs: 250 })

  const { throughput } = model.run({ ...load, seconds: 2, wayMs: 250 })

  t.true(throughput >= 0.9, `throughput ${throughput}`)
})

test('minutes of overload do not lengthen the wait', (t) => {
  const model = new Model()
  model.run({ ...near, seconds: 100, arrivals: 60, capacity: 20 })

  isKept(t, model.run({ ...near, arrivals: 60, capacity: 20 }), 300)
})

test('a burst is taken whole when the queue was empty before', (t) => {
  const control = new AdmissionControl(100)
  control.admits({ entries: 0, bytes: 0 }, 0)
  for (const nowMs of [1, 60]) {
    control.done({ entries: 100, bytes: 1e4, tookMs: 1 }, { entries: 60_000, bytes: 6e6 }, nowMs)
  }

  t.true(control.admits({ entries: 60_000, bytes: 6e6 }, 99))
  t.false(control.admits({ entries: 60_000, bytes: 6e6 }, 100))
  t.true(control.admits({ entries: roomMin.entries - 1, bytes: 0 }, 100))
})

test('0 admits everything', (t) => {
  const control = new AdmissionControl(0)

  t.true(control.admits({ entries: 1e9, bytes: 1e12 }, 1e9))
})

for (const [profile, gains] of Object.entries(pidGains)) {
  test(`the PID loop of profile ${profile} keeps the throughput, and refuses nothing without overload`, (t) => {
    const model = new Model(new PidAdmission(100, gains))

    t.is(model.run({ ...near, seconds: 2, arrivals: 10, capacity: 20 }).refused, 0)
    isKept(t, model.run({ ...near, seconds: 5, arrivals: 60, capacity: 20 }))
  })
}

test('over a long way the PID loop shortens the wait that the drain rate alone leaves', (t) => {
  const far = { seconds: 10, wayMs: 150, arrivals: 60, capacity: 20 }
  const settled = (model: Model): Seen => {
    model.run(far)
    return model.run(far)
  }

  const [rate, pid] = [
    settled(new Model()),
    settled(new Model(new PidAdmission(100, pidGains.wan))),
  ]

  t.log(`p99 ${pid.p99Ms} ms instead of ${rate.p99Ms} ms, throughput ${pid.throughput}`)
  isKept(t, pid, 0.8 * rate.p99Ms)
})
