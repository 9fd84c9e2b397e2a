import { linesOf, metricNames, metricTable } from './metrics.js'
import type { MetricName, Samples } from './metrics.js'
import { loadOptional } from './optional-package.js'

/** The part of prom-client's `Registry` that clustor uses: one of the application's own will do. */
export interface MetricsRegistry {
  /** The HTTP `Content-Type` of the text that `metrics` returns. */
  readonly contentType: string
  /** All metrics as Prometheus reads them. */
  metrics(): Promise<string>
  /** Adds a metric; a node calls it for each of its metrics when it opens. */
  registerMetric(metric: object): void
  /** Removes a metric by name; a node calls it for each of its metrics when it closes. */
  removeSingleMetric(name: string): void
}

/** A registry of the node's own.
 *  @throws ERR_PACKAGE_MISSING without prom-client. */
export async function createRegistry(): Promise<MetricsRegistry> {
  const { Registry } = await loadOptional(
    'prom-client',
    'a registry of metrics',
    () => import('prom-client'),
  )
  return new Registry()
}

/** Puts every metric of the table into a registry. Their values are taken when somebody asks, all at one moment.
 *  @returns a function that takes them out again. */
export function registerMetrics(
  registry: MetricsRegistry,
  collect: () => Promise<Samples>,
): () => void {
  let current: Promise<Samples> | null = null
  const samples = (): Promise<Samples> => {
    if (current === null) {
      current = collect()
      // A scrape asks for all metrics in one turn.
      setImmediate(() => {
        current = null
      })
    }
    return current
  }
  for (const name of metricNames) registry.registerMetric(new TableMetric(name, samples))
  return () => {
    for (const name of metricNames) registry.removeSingleMetric(name)
  }
}

/** What prom-client's registry asks a metric for. */
class TableMetric {
  /** Written by the registry: OpenMetrics names counters without `_total`. */
  name: string
  readonly help: string
  readonly type: string
  readonly #row: MetricName
  readonly #samples: () => Promise<Samples>

  constructor(name: MetricName, samples: () => Promise<Samples>) {
    const { help, type } = metricTable[name]
    this.name = name
    this.help = help
    this.type = type
    this.#row = name
    this.#samples = samples
  }

  async get(): Promise<object> {
    const { name, help, type } = this
    const samples = (await this.#samples())[this.#row] ?? []
    const values = samples.flatMap((sample) => linesOf(this.#row, sample))
    return { name, help, type, aggregator: 'sum', values }
  }

  /** The values belong to the node, and stay. */
  reset(): void {
    return undefined
  }
}
