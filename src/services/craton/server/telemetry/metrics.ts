import type { FastifyInstance } from 'fastify'
import { Counter, Gauge, Histogram, Registry } from 'prom-client'
import { keys } from '../../core/state.js'
import type { Services } from '../services.js'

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

  /** Adds what is read from the node when somebody asks. */
  observe(services: Services): void {
    const { replica, members, tenants, databases } = services
    const { log } = replica
    this.#read('craton_log_entries_total', 'Events in the log.', () => log.size)
    this.#read(
      'craton_log_bytes_total',
      'Bytes written to the log since the start.',
      () => log.counters.bytesAppended,
    )
    this.#read(
      'craton_consensus_commits_total',
      'Committed entries.',
      () => replica.status().commitIndex,
    )
    this.#watch('craton_consensus_view', 'The Raft term.', () => replica.status().term)
    this.#watch(
      'craton_consensus_leader',
      'Id of the node that leads; 0 when unknown.',
      () => members.byName(replica.status().leader)?.id ?? 0,
    )
    this.#watch(
      'craton_active_tenants',
      'Tenants that have events.',
      () =>
        tenants.list().filter(({ id }) => log.state.get(keys.streamCount(id)) !== undefined).length,
    )
    this.#read(
      'vdb_storage_bytes_written_total',
      'Bytes written to storage since the start.',
      () => log.counters.bytesAppended,
    )
    this.#read('vdb_storage_records_total', 'Records in storage.', () => log.size)
    this.#read(
      'vdb_storage_checkpoints_total',
      'Times that all files were synced since the start.',
      () => log.counters.checkpoints,
    )
    this.#watch(
      'craton_answers_before_sync',
      '1 while storage.sync_mode is async: a power failure may lose the last events.',
      () => (services.config.storage.sync_mode === 'async' ? 1 : 0),
    )
    const applied = new Gauge({
      name: 'craton_projection_applied_position',
      help: 'The log is in the tables of a tenant up to here.',
      labelNames: ['tenant'],
      registers: [this.registry],
      collect: () => {
        for (const { tenant, position } of databases.opened()) applied.set({ tenant }, position)
      },
    })
  }

  /** Counts every request of an API. */
  watch(app: FastifyInstance): void {
    app.addHook('onRequest', async () => {
      this.inFlight.inc()
      await Promise.resolve()
    })
    app.addHook('onResponse', async ({ method }, reply) => {
      this.inFlight.dec()
      this.requests.inc({ method, status: reply.statusCode < 400 ? 'success' : 'error' })
      this.requestSeconds.observe({ method }, reply.elapsedTime / 1000)
      await Promise.resolve()
    })
  }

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

  /** A counter whose value is known elsewhere. */
  #read(name: string, help: string, value: () => number): void {
    const counter = new Counter({
      name,
      help,
      registers: [this.registry],
      collect: () => {
        counter.reset()
        counter.inc(value())
      },
    })
  }

  #watch(name: string, help: string, value: () => number): void {
    const gauge: Gauge = new Gauge({
      name,
      help,
      registers: [this.registry],
      collect: () => {
        gauge.set(value())
      },
    })
  }
}
