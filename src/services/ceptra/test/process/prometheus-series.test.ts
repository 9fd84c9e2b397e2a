// Random counters and gauges of several processes, sent as OTLP, beside a real Prometheus. Prometheus gets a zero at the start time
// of each counter, which is the intended difference.
import test from 'ava'
import { range } from '../support/fleet.js'
import { counter, forDataPoints, gauge, point, resourceOf } from '../support/otlp.js'
import { assertSameAlerts, hasPromtool } from '../support/promtool.js'
import { randomNumbers } from '../support/random.js'
import { bundleOf } from '../support/rules.js'
import { VirtualServer } from '../support/virtual-server.js'

const [sampleSeconds, stepSeconds, stepCount] = [15, 30, 60]
const hosts = ['cart', 'shop']
/** ceptra's windows end with a pane of 250 ms. Points at its last millisecond give both programs the same window. */
const shift = -0.001

const bundle = forDataPoints(
  bundleOf(
    [
      'name: ratio, when: w.a.value / w.b.value > 0.2003, for: 0s',
      'name: busy, when: w.c.value > 400.3, for: 0s',
      'name: deep, when: w.d.value > 90, for: 1m',
      'name: mean, when: w.e.value > 50.003, for: 30s',
    ],
    [
      'sum by (host) (rate(v{kind="errors"}[1m]))',
      'sum by (host) (rate(v{kind="requests"}[1m]))',
      'sum by (host) (increase(v{kind="errors"}[1m]))',
      'max by (host) (last_over_time(v{kind="queue"}[1m]))',
      'avg by (host) (avg_over_time(v{kind="queue"}[1m]))',
    ],
  ),
)
// Ranges are a millisecond short: Prometheus 2 includes their left edge, and Prometheus 3 and ceptra do not.
const rules = [
  {
    alert: 'ratio',
    expr: 'sum by (host) (rate(errors[59999ms])) / sum by (host) (rate(requests[59999ms])) > 0.2003',
  },
  { alert: 'busy', expr: 'sum by (host) (increase(errors[59999ms])) > 400.3' },
  { alert: 'deep', expr: 'max by (host) (last_over_time(queue[59999ms])) > 90', for: '1m' },
  { alert: 'mean', expr: 'avg by (host) (avg_over_time(queue[59999ms])) > 50.003', for: '30s' },
]

/** A process that sometimes restarts, under its old process id or a new one. */
class Worker {
  /** What Prometheus would have stored, by series. */
  readonly samples = new Map<string, (number | '_')[]>()
  readonly #counters = new Map<string, { start: number; total: number }>()
  readonly #host: string
  readonly #random: () => number
  #pid: number

  constructor(host: string, pid: number, random: () => number) {
    this.#host = host
    this.#pid = pid
    this.#random = random
  }

  export(second: number): object {
    const random = this.#random
    if (random() < 0.1) {
      this.#counters.clear()
      if (random() < 0.5) this.#pid++
    }
    const metrics = ['/', '/pay', '/health'].flatMap((route) => {
      const depth = Math.floor(100 * random())
      this.#store('queue', route, second, depth)
      return [
        gauge('queue', point(second + shift, depth, { route })),
        ...this.#count('requests', route, second, Math.floor(250 * random())),
        ...this.#count('errors', route, second, Math.floor(100 * random() ** 3)),
      ]
    })
    return resourceOf({ 'service.name': this.#host, 'process.pid': this.#pid }, metrics)
  }

  /** As in an SDK, a counter exists from its first increment. */
  #count(name: string, route: string, second: number, increment: number): object[] {
    const state = this.#counters.get(name + route) ?? { start: second - sampleSeconds, total: 0 }
    state.total += increment
    if (state.total === 0) return []
    this.#counters.set(name + route, state)
    this.#store(name, route, state.start, 0)
    this.#store(name, route, second, state.total)
    return [
      counter(name, point(second + shift, state.total, { start: state.start + shift, route })),
    ]
  }

  #store(name: string, route: string, second: number, value: number): void {
    const series = `${name}{host="${this.#host}", pid="${this.#pid}", route="${route}"}`
    const values = this.samples.get(series) ?? []
    while (values.length < second / sampleSeconds) values.push('_')
    values[second / sampleSeconds] = value
    this.samples.set(series, values)
  }
}

const ifInstalled = hasPromtool ? test.serial : test.skip

for (const seed of [1, 2]) {
  ifInstalled(
    `series of OTLP give the alerts of Prometheus (seed ${seed}; needs promtool)`,
    async (t) => {
      const random = randomNumbers(seed)
      const server = new VirtualServer(bundle)
      const workers = hosts.flatMap((host) =>
        [100, 200, 300].map((pid) => new Worker(host, pid, random)),
      )

      for (const step of range(1, stepCount)) {
        await server.wait(stepSeconds)
        for (const worker of workers) await server.exportMetrics(worker.export(step * stepSeconds))
        if (random() < 0.1) server.restoreFromSnapshot()
      }
      await server.wait(stepSeconds)

      const series = workers
        .flatMap(({ samples }) => [...samples])
        .map(([name, values]) => ({ series: name, values: values.join(' ') }))
      const derived = server.emitted.map(({ event }) => event)
      await assertSameAlerts(t, derived, {
        rules,
        hosts,
        series,
        sampleSeconds,
        stepSeconds,
        stepCount,
      })
      t.true(server.agreesWithReplica)
    },
  )
}
