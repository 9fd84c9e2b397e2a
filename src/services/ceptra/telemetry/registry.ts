import type { MetricsRegistry } from 'clustor/admin'
import type { Services } from '../node/services.js'
import type { MetricName } from './metrics.js'
import { metricTable } from './metrics.js'
import { takeSamples } from './samples.js'

/** Puts every metric of the table into a registry of prom-client; values are taken when somebody asks. */
export function registerMetrics(registry: MetricsRegistry, services: Services): void {
  let present: ReturnType<typeof takeSamples> | null = null
  // A scrape asks for all metrics in one turn, and they show one moment.
  const samples = (): ReturnType<typeof takeSamples> => {
    if (present === null) setImmediate(() => (present = null))
    return (present ??= takeSamples(services))
  }
  for (const name of Object.keys(metricTable) as MetricName[]) {
    const { help, type } = metricTable[name]
    registry.registerMetric({
      name,
      help,
      type,
      get: () => {
        const values = samples()[name] ?? []
        return Promise.resolve({ name, help, type, aggregator: 'sum', values })
      },
      reset: () => undefined,
    })
  }
}
