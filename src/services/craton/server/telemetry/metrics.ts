import { Counter, Gauge, Histogram, Registry } from 'prom-client'

const requestBuckets = [
  0.0001, 0.0005, 0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
]

/** What happens while requests are served. Made before the node, which adds its own metrics to the registry. */
export class Metrics {
  readonly registry = new Registry()
  readonly requests = this.#counter('vdb_requests_total', 'Requests by method and status.', [
    'method',
    'status',
  ])
  readonly requestSeconds = this.#histogram('vdb_request_duration_seconds', 'Time of requests.', [
    'method',
  ])
  readonly inFlight = this.#gauge('vdb_requests_in_flight', 'Requests that are being answered.')
  readonly connections = this.#counter('vdb_connections_total', 'Connections accepted.')
  readonly connectionsActive = this.#gauge('vdb_connections_active', 'Connections open now.')
  readonly errors = this.#counter('vdb_errors_total', 'Refused and failed requests by code.', [
    'type',
  ])
  readonly rateLimited = this.#counter(
    'vdb_rate_limited_total',
    'Requests refused for their number.',
  )
  readonly authAttempts = this.#counter(
    'vdb_auth_attempts_total',
    'Callers by how they showed who they are.',
    ['method', 'result'],
  )
  readonly querySeconds = this.#histogram('craton_query_duration_seconds', 'Time of SQL queries.')
  readonly writeSeconds = this.#histogram(
    'craton_write_duration_seconds',
    'Time of appends, from the request to the receipt.',
  )
  readonly consensusSeconds = this.#histogram(
    'craton_consensus_duration_seconds',
    'Time of a command: prepare until a quorum has it on disk, commit until it is applied.',
    ['phase'],
  )

  #counter<Label extends string = never>(
    name: string,
    help: string,
    labelNames: readonly Label[] = [],
  ): Counter<Label> {
    return new Counter({ name, help, labelNames, registers: [this.registry] })
  }

  #gauge(name: string, help: string): Gauge {
    return new Gauge({ name, help, registers: [this.registry] })
  }

  #histogram<Label extends string = never>(
    name: string,
    help: string,
    labelNames: readonly Label[] = [],
  ): Histogram<Label> {
    return new Histogram({
      name,
      help,
      labelNames,
      buckets: requestBuckets,
      registers: [this.registry],
    })
  }
}
