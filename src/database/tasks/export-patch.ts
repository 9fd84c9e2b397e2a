/** Removes the engine's tables from an export, for a command that does not know them all. The command of 0.4.0 would leave stored
 *  results in its file, and refuse to import that.
 *
 *  SQLite drops the tables in a transaction that the page store discards, and the pages of that transaction replace the exported ones. */
import { loadAddon } from '../../native/addon.js'
import type { NativeConnection } from '../../native/sqlite.js'
import { closeConnection, handleOf } from '../../sqlite/driver/extension.js'
import { prepareOwn } from '../../sqlite/driver/own-statement.js'
import { outcomeOf } from '../../sqlite/driver/sql-errors.js'
import { quoteName } from '../../sqlite/driver/sql-statements.js'
import type { ReplicaFile } from '../../sqlite/file/replica-file.js'

/** Pages by their offset in the file. */
export type ExportPatch = Readonly<Record<string, Uint8Array>>

/** Every command reads the history of migrations from the other two, and then drops them. */
const tablesSql = `
  SELECT name FROM sqlite_schema
  WHERE type = 'table' AND name GLOB '_clustor_*' AND name NOT IN ('_clustor_header', '_clustor_records')`
/** Few pages change, and none is written before the commit. */
const begin =
  'PRAGMA busy_timeout = 0; PRAGMA secure_delete = OFF; PRAGMA cache_spill = OFF; BEGIN IMMEDIATE'

/** Call it at the commit that is exported. The patch is empty if the replica cannot write now: an export must work on a full disk, and
 *  during the trial of a migration. */
export function exportPatchOf(file: ReplicaFile): ExportPatch {
  // Only the store of a page log discards the commit.
  if (!file.logsPages) return {}
  const connection = file.open.connect()
  try {
    connection.exec(begin)
    for (const { name } of prepareOwn(connection, tablesSql).all() as { name: string }[])
      connection.exec(`DROP TABLE ${quoteName(name)}`)
    return loadAddon().sqlite.commitRecording(handleOf(connection) as NativeConnection) ?? {}
  } catch (error) {
    if (outcomeOf(error) === 'damaged') throw error
    return {}
  } finally {
    closeConnection(connection)
  }
}

/** Changes a chunk of the export in place. */
export function applyPatch(patch: ExportPatch, chunk: Uint8Array, chunkOffset: number): void {
  for (const [pageOffset, page] of Object.entries(patch)) {
    const start = Number(pageOffset) - chunkOffset
    if (start >= chunk.length || start + page.length <= 0) continue
    chunk.set(page.subarray(Math.max(0, -start), chunk.length - start), Math.max(0, start))
  }
}
