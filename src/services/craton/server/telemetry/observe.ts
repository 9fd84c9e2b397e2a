import type { Registry } from 'prom-client'
import { Counter, Gauge } from 'prom-client'
import { keys } from '../../core/state.js'
import type { Services } from '../services.js'

/** Adds the metrics that are read from the node when somebody asks. */
export function observe(services: Services): void {
  const { registry } = services.metrics
  const { replica, members, tenants, databases } = services
  const { log } = replica
  counter(registry, 'craton_log_entries_total', 'Events in the log.', () => log.size)
  counter(
    registry,
    'craton_log_bytes_total',
    'Bytes written to the log since the start.',
    () => log.counters.bytesAppended,
  )
  counter(
    registry,
    'craton_consensus_commits_total',
    'Committed entries.',
    () => replica.status().commitIndex,
  )
  gauge(registry, 'craton_consensus_view', 'The Raft term.', () => replica.status().term)
  gauge(
    registry,
    'craton_consensus_leader',
    'Id of the node that leads; 0 when unknown.',
    () => members.byName(replica.status().leader)?.id ?? 0,
  )
  gauge(
    registry,
    'craton_active_tenants',
    'Tenants that have events.',
    () =>
      tenants.list().filter(({ id }) => log.state.get(keys.streamCount(id)) !== undefined).length,
  )
  counter(
    registry,
    'vdb_storage_bytes_written_total',
    'Bytes written to storage since the start.',
    () => log.counters.bytesAppended,
  )
  counter(registry, 'vdb_storage_records_total', 'Records in storage.', () => log.size)
  counter(
    registry,
    'vdb_storage_checkpoints_total',
    'Times that all files were synced since the start.',
    () => log.counters.checkpoints,
  )
  gauge(
    registry,
    'craton_answers_before_sync',
    '1 while storage.sync_mode is async: a power failure may lose the last events.',
    () => (services.config.storage.sync_mode === 'async' ? 1 : 0),
  )
  const applied = new Gauge({
    name: 'craton_projection_applied_position',
    help: 'The log is in the tables of a tenant up to here.',
    labelNames: ['tenant'],
    registers: [registry],
    collect: () => {
      applied.reset()
      for (const { tenant, position } of databases.opened()) applied.set({ tenant }, position)
    },
  })
}

/** Reports how far the index is, and why it has stopped. */
export function observeIndex({ index, members, metrics, replica }: Services): void {
  gauge(
    metrics.registry,
    'craton_index_lag_events',
    'Events that the index by tenant and type does not cover yet.',
    () => replica.log.size - index.size,
  )
  replica.why.add('craton-index', () => {
    if (index.problem === null) return []
    const sentence = `The event index has stopped at position ${index.size}, so reads by tenant or type get slower: ${index.problem}.`
    const help =
      'It resumes once the cause is gone. If log/index is damaged, stop the node and delete that folder.'
    return [{ code: 'index-stopped', subject: members.self.name, sentence, help, canWait: true }]
  })
}

/** Reports damage that is not repaired yet. The node stays ready, since it serves everything else. */
export function observeDamage({ members, replica }: Services): void {
  const { log } = replica
  const describe = (): string | undefined => (log.state.damage ?? log.damage.first)?.message
  replica.health.add('records', () => {
    const message = describe()
    return message === undefined ? { status: 'ok' } : { status: 'degraded', message }
  })
  replica.why.add('craton-damage', () => {
    const message = describe()
    if (message === undefined) return []
    const sentence = `Some reads on ${members.self.name} fail: ${message}.`
    const help = '`craton-admin log repair` lists all damaged records.'
    return [{ code: 'records-damaged', subject: members.self.name, sentence, help, canWait: true }]
  })
}

/** Reports a disk that takes no events. Reads go on, so the node stays ready unless its replica has stopped. */
export function observeDisk({ members, replica }: Services): void {
  const { disk } = replica.log
  replica.health.add('appends', () => {
    const { refusal } = disk
    return refusal === null ? { status: 'ok' } : { status: 'degraded', message: refusal.message }
  })
  replica.why.add('craton-disk', () => {
    const { refusal } = disk
    if (refusal?.code !== 'disk_full') return []
    const sentence = `Appends on ${members.self.name} fail: ${refusal.message}.`
    const help = 'The node resumes by itself once there is space. Acknowledged events are safe.'
    return [{ code: 'event-disk-full', subject: members.self.name, sentence, help, rank: 'fault' }]
  })
}

/** Reports the age of the last backup, and one that has stopped. */
export function observeBackups({ backups, metrics, replica }: Services): void {
  const age = new Gauge({
    name: 'craton_backup_age_seconds',
    help: 'Time since the last complete backup of each kind; absent before the first.',
    labelNames: ['kind'],
    registers: [metrics.registry],
    collect: () => {
      for (const { kind, time_ms: timeMs } of backups.latest)
        age.set({ kind }, (Date.now() - timeMs) / 1000)
    },
  })
  replica.why.add('craton-backups', () => backups.reasons(Date.now()))
}

/** A counter whose value is known elsewhere. */
function counter(registry: Registry, name: string, help: string, value: () => number): void {
  const metric = new Counter({
    name,
    help,
    registers: [registry],
    collect: () => {
      metric.reset()
      metric.inc(value())
    },
  })
}

function gauge(registry: Registry, name: string, help: string, value: () => number): void {
  const metric: Gauge = new Gauge({
    name,
    help,
    registers: [registry],
    collect: () => {
      metric.set(value())
    },
  })
}
