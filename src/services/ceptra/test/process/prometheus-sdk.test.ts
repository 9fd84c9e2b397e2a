// OpenTelemetry's SDK with its defaults, beside a real Prometheus. The processes of `cart` share one resource, and the pods of `shop`
// are replaced. Each exports at its own time. Prometheus gets a series for each process, with a zero at its start.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { OTLPMetricExporter } from '@opentelemetry/exporter-metrics-otlp-http'
import { defaultResource, resourceFromAttributes } from '@opentelemetry/resources'
import { MeterProvider, PeriodicExportingMetricReader } from '@opentelemetry/sdk-metrics'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { range } from '../support/fleet.js'
import { forDataPoints, gauge, resourceOf, staleMarker } from '../support/otlp.js'
import { assertSameAlerts, hasPromtool } from '../support/promtool.js'
import { randomNumbers } from '../support/random.js'
import { bundleOf } from '../support/rules.js'
import { VirtualServer } from '../support/virtual-server.js'

const [intervalSeconds, stepSeconds, stepCount] = [60, 30, 80]
const hosts = ['cart', 'shop']

const bundle = forDataPoints(
  bundleOf(
    [
      'name: ratio, when: w.a.value / w.b.value > 0.2003, for: 0s',
      'name: deep, when: w.c.value > 150, for: 0s',
    ],
    [
      'sum by (host) (rate(v{kind="errors"}[5m]))',
      'sum by (host) (rate(v{kind="requests"}[5m]))',
      'sum by (host) (last_over_time(v{kind="queue"}[5m]))',
    ],
  ),
)
// Ranges are a millisecond short: Prometheus 2 includes their left edge, and Prometheus 3 and ceptra do not.
const rules = [
  {
    alert: 'ratio',
    expr: 'sum by (host) (rate(errors[299999ms])) / sum by (host) (rate(requests[299999ms])) > 0.2003',
  },
  { alert: 'deep', expr: 'sum by (host) (queue) > 150' },
]

/** What Prometheus would have stored in each second, by series. */
type Samples = Map<string, (number | string)[]>

class Process {
  readonly provider: MeterProvider
  readonly attributes: object
  readonly #labels: string
  readonly #samples: Samples
  readonly #totals = new Map<string, number>()

  constructor(host: string, id: number, url: string, samples: Samples) {
    const own = { 'service.name': host, ...(host === 'shop' && { 'k8s.pod.name': `pod-${id}` }) }
    const resource = defaultResource().merge(resourceFromAttributes(own))
    // The test flushes in virtual time, so the real timer must not.
    const reader = new PeriodicExportingMetricReader({
      exporter: new OTLPMetricExporter({ url }),
      exportIntervalMillis: 3_600_000,
    })
    this.provider = new MeterProvider({ resource, readers: [reader] })
    this.attributes = resource.attributes
    this.#labels = `{host="${host}", id="${id}"}`
    this.#samples = samples
  }

  count(name: string, second: number, increment: number): void {
    if (!this.#totals.has(name)) this.store(name, second, 0)
    this.#totals.set(name, (this.#totals.get(name) ?? 0) + increment)
    this.provider.getMeter('app').createCounter(name).add(increment)
  }

  async export(second: number, depth: number): Promise<void> {
    if ('k8s.pod.name' in this.attributes) {
      this.provider.getMeter('app').createGauge('queue').record(depth)
      this.store('queue', second, depth)
    }
    for (const [name, total] of this.#totals) this.store(name, second, total)
    await this.provider.forceFlush()
  }

  store(name: string, second: number, value: number | 'stale'): void {
    const values = this.#samples.get(name + this.#labels) ?? []
    while (values.length < second) values.push('_')
    values[second] = value
    this.#samples.set(name + this.#labels, values)
  }
}

/** Passes the exports on, and gives the SDK the server's clock. @returns the URL for exporters. */
async function receiveFor(t: ExecutionContext, server: VirtualServer): Promise<string> {
  const receiver = createServer((request, response) => {
    json(request)
      .then((body) =>
        server.exportMetrics(...(body as { resourceMetrics: object[] }).resourceMetrics),
      )
      .then(
        () => response.end('{}'),
        () => response.destroy(),
      )
  })
  receiver.keepAliveTimeout = 0
  await once(receiver.listen(0, '127.0.0.1'), 'listening')
  const { now } = Date
  // ceptra's windows end with the last millisecond of a pane, so this gives both programs the same window.
  Date.now = () => server.nowMs - 1
  t.teardown(() => {
    Date.now = now
    receiver.close().closeAllConnections()
  })
  return `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/v1/metrics`
}

const ifInstalled = hasPromtool ? test.serial : test.skip

ifInstalled(
  'processes with the defaults of the SDK give the alerts of Prometheus (needs promtool)',
  async (t) => {
    const random = randomNumbers(1)
    const server = new VirtualServer(bundle)
    const url = await receiveFor(t, server)
    const samples: Samples = new Map()
    const places = [3, 11, 22, 28, 41, 47].map((offset, at) => {
      const host = hosts[at % 2] ?? ''
      return { host, offset, process: new Process(host, offset, url, samples) }
    })

    for (const second of range(1, (stepCount + 4) * stepSeconds)) {
      await server.wait(1)
      for (const place of places) {
        const { host, offset, process } = place
        const phase = (second - offset) % intervalSeconds
        if (phase === 0) {
          process.count('requests', second, Math.ceil(250 * random()))
          process.count('errors', second, Math.ceil(100 * random() ** 3))
        }
        if (phase === 7) await process.export(second, Math.floor(100 * random()))
        if (phase !== 40 || host !== 'shop' || random() > 0.2) continue
        // A collector sends this marker for a pod that is gone.
        await server.exportMetrics(
          resourceOf(process.attributes, [gauge('queue', staleMarker(second - 0.001))], {
            name: 'app',
          }),
        )
        process.store('queue', second, 'stale')
        place.process = new Process(host, 100 + second, url, samples)
        server.restoreFromSnapshot()
      }
    }

    const series = [...samples].map(([name, values]) => ({
      series: name,
      values: values.join(' '),
    }))
    const derived = server.emitted.map(({ event }) => event)
    await assertSameAlerts(t, derived, {
      rules,
      hosts,
      series,
      sampleSeconds: 1,
      stepSeconds,
      stepCount,
    })
    t.true(server.agreesWithReplica)
  },
)
