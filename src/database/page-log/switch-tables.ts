/** Moves keys, timers and events between the records of a log that carries statements, and the tables of one that carries pages. */
import type { MachineMetadata } from '../../machine/metadata/machine-metadata.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import {
  createTables,
  insertTimer,
  saveHeader,
  saveTimerTotals,
  timerTotals,
} from './engine-tables.js'

const total = 'sum(length(value)) OVER (ORDER BY id)'

export function switchToPages(write: WriteCall, metadata: MachineMetadata): void {
  const { connection } = write
  const { timers, events, database } = metadata
  connection.begin()
  connection.exec(createTables)
  connection.run(`
    INSERT INTO _clustor_keys (total, key, value)
    SELECT ${total}, key, value FROM _clustor_records WHERE kind = 'keys' ORDER BY id`)
  connection.run(
    `INSERT INTO _clustor_events
     SELECT ? + row_number() OVER (ORDER BY id), ${total}, value FROM _clustor_records WHERE kind = 'events'`,
    events.lastIndex - events.table.records.size,
  )
  for (const [key, record] of timers.table.records)
    insertTimer(write, key, Buffer.from(record, 'latin1'))
  saveTimerTotals(write, {
    count: timers.count,
    bytes: timers.bytes,
    lastSerial: timers.lastSerial,
  })
  // The row 2 has the id of the leader's own file.
  connection.exec(`
    DELETE FROM _clustor_records WHERE kind <> 'migrations';
    DELETE FROM _clustor_header WHERE id = 2`)
  saveHeader(write, metadata, { database: { ...database, logsPages: true } })
  connection.commit()
}

/** @param index of the call's entry, after which a replica replays its log. */
export function switchToStatements(
  write: WriteCall,
  metadata: MachineMetadata,
  { index, nowMs }: { readonly index: number; readonly nowMs: number },
): void {
  const { connection } = write
  const insert = 'INSERT INTO _clustor_records (kind, key, value)'
  connection.begin()
  connection.exec(`
    ${insert} SELECT 'keys', key, value FROM _clustor_keys ORDER BY id;
    ${insert} SELECT 'timers', key, value FROM _clustor_timers ORDER BY serial`)
  const range = connection.get('SELECT min(id) AS first, max(id) AS last FROM _clustor_events')
  const lastEventIndex = Number(range?.['last'] ?? 0)
  for (let id = Number(range?.['first'] ?? 1); id <= lastEventIndex; id++) {
    const sql = `${insert} SELECT 'events', ?, value FROM _clustor_events WHERE id = ?`
    connection.run(sql, Buffer.from(String(id)), id)
  }
  const { logsPages: _logsPages, ...database } = metadata.database
  saveHeader(write, metadata, {
    index,
    nowMs,
    lastEventIndex,
    lastTimerSerial: timerTotals(write).lastSerial,
    database: { ...database, lastIndex: index },
  })
  connection.exec(`
    DELETE FROM _clustor_header WHERE id = 3;
    DROP TABLE _clustor_keys; DROP TABLE _clustor_events; DROP TABLE _clustor_timers`)
  connection.commit()
}
