/** What the state machines of a node report about their calls, timers and databases. */
import { statSync } from 'node:fs'
import path from 'node:path'

import { callTableOf } from '../../apply/call-table.js'
import type { DatabaseFacts, PartitionFacts } from '../../console/facts.js'
import { databaseOf } from '../../database/runtime/database.js'
import { writerWatchOf } from '../../database/statements/writer-watch.js'
import type { WriterWatch } from '../../database/statements/writer-watch.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { ReadonlySqlDatabase } from '../../machine/storage/sql-database.js'
import type { Replica } from '../../replica/replica.js'
import type { CallFacts, HolderFacts } from '../../telemetry/facts.js'
import type { Sample, Samples } from '../../telemetry/metrics.js'
import { typedMachineOf } from '../partitions/typed-replica.js'

export type MachineDetails = Pick<PartitionFacts, 'calls' | 'database' | 'waits'>

const databaseFiles = ['state.db', 'state.db-wal', 'state.db-journal']
const shownMax = { calls: 20, tables: 40, migrations: 10 }
const tablesSql = `
  SELECT name, ncol AS columns, (SELECT count(*) FROM pragma_index_list(list.name)) AS indexes
  FROM pragma_table_list AS list
  WHERE schema = 'main' AND type IN ('table', 'virtual') AND name NOT GLOB 'sqlite_*' AND name NOT GLOB '[_]clustor*'
  ORDER BY name`

export function callsOf(replica: Replica): CallFacts[] {
  const summaries = callTableOf(replica.readLocal((machine) => machine).value).summaries()
  return summaries.map((summary) => ({ partition: replica.name, ...summary }))
}

export function holdersOf(replica: Replica): HolderFacts[] {
  const machine = typedMachineOf(replica)
  const holder = machine && writerWatchOf(machine).report()
  return holder ? [{ partition: replica.name, ...holder }] : []
}

export function machineSamples(replicas: readonly Replica[]): Samples {
  const calls = replicas.flatMap(callsOf)
  const ofCalls = (valueOf: (call: CallFacts) => number): Sample[] =>
    calls.map((call) => {
      const { partition, kind, name } = call
      return { labels: { partition, kind, name }, value: valueOf(call) }
    })
  const typed = replicas.flatMap((replica) => {
    const machine = typedMachineOf(replica)
    return machine === undefined ? [] : { partition: replica.name, machine }
  })
  const ofWriters = (valueOf: (watch: WriterWatch, ownWaiting: number) => number): Sample[] =>
    typed.flatMap(({ partition, machine }) => {
      const queue = databaseOf(machine)?.writer?.queue
      if (queue === undefined) return []
      return { labels: { partition }, value: valueOf(writerWatchOf(machine), queue.waitingCount) }
    })
  return {
    clustor_transactions_total: ofWriters(({ totals }) => totals.count),
    clustor_transactions_expired_total: ofWriters(({ totals }) => totals.expiredCount),
    clustor_transactions_lost_total: typed.flatMap(({ partition, machine }) => {
      if (databaseOf(machine) === null) return []
      // Without a series of zeros, a dashboard would show no data, and would miss the first loss.
      const counts = {
        'leader-changed': 0,
        ...Object.fromEntries(writerWatchOf(machine).lossCounts),
      }
      return Object.entries(counts).map(([cause, value]) => ({
        labels: { partition, cause },
        value,
      }))
    }),
    clustor_transaction_time_ms_total: ofWriters(({ totals }) => Math.round(totals.heldMs)),
    clustor_transaction_open_ms: ofWriters(({ openMs }) => openMs),
    clustor_transactions_waiting: ofWriters(({ waitingCount }, own) => waitingCount + own),
    clustor_write_queue_wait_ms_total: replicas.flatMap(({ name: partition, queueWaits }) =>
      Object.entries(queueWaits?.totalsMs ?? {}).map(([holder, waitMs]) => ({
        labels: { partition, holder },
        value: Math.round(waitMs),
      })),
    ),
    clustor_calls_total: ofCalls(({ count }) => count),
    clustor_call_errors_total: ofCalls(({ errorCount }) => errorCount),
    clustor_call_time_ms_total: ofCalls(({ totalMs }) => totalMs),
    clustor_timers_pending: typed.map(({ partition, machine }) => ({
      labels: { partition },
      value: machine.timers.count,
    })),
    clustor_database_file_bytes: typed.flatMap(({ partition, machine }) =>
      filesOf(machine).map(({ file, bytes }) => ({ labels: { partition, file }, value: bytes })),
    ),
  }
}

/** What the console shows of a typed machine. Only the leader describes the database. */
export function machineDetails(replica: Replica | undefined): MachineDetails {
  const machine = typedMachineOf(replica)
  if (replica === undefined || machine === undefined) return {}
  // A call that fails at once takes little time, and must still be shown.
  const calls = callTableOf(machine)
    .summaries()
    .sort((a, b) => Number(b.fault !== null) - Number(a.fault !== null))
    .slice(0, shownMax.calls)
    .map(({ recentShare: _share, fault, ...call }) => ({ ...call, fault: fault?.message ?? null }))
  const isDescribed = replica.activity.leads && machine.state.isOnDisk
  const waits = replica.activity.leads ? replica.queueWaits?.shares() : undefined
  return {
    calls,
    ...(waits && { waits }),
    ...(isDescribed && { database: describeDatabase(machine) }),
  }
}

function describeDatabase(machine: TypedMachine): DatabaseFacts {
  const migrations = [...machine.metadata.migrations.records.keys()]
  const tables = tablesOf(machine)
  return {
    bytes: filesOf(machine).reduce((sum, { bytes }) => sum + bytes, 0),
    timerCount: machine.timers.count,
    tables: tables.slice(0, shownMax.tables),
    tableCount: tables.length,
    migrations: migrations.slice(-shownMax.migrations),
    migrationCount: migrations.length,
  }
}

function tablesOf({ state }: TypedMachine): DatabaseFacts['tables'] {
  try {
    const rows = state.disk.read((database) =>
      (database as ReadonlySqlDatabase).prepare<DatabaseFacts['tables'][number]>(tablesSql).all(),
    )
    // The user's connection may read integers as BigInts.
    return rows.map(({ name, columns, indexes }) => ({
      name,
      columns: Number(String(columns)),
      indexes: Number(String(indexes)),
    }))
  } catch {
    // A database that is damaged or being replaced has a reason of its own, and the report must still be sent.
    return []
  }
}

function filesOf({ state, context }: TypedMachine): { file: string; bytes: number }[] {
  if (!state.isOnDisk || context === undefined) return []
  return databaseFiles.flatMap((file) => {
    const stats = statSync(path.join(context.directory, file), { throwIfNoEntry: false })
    return stats === undefined ? [] : { file, bytes: stats.size }
  })
}
