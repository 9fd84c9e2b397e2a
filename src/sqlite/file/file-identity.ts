/** Recognizes a file that was copied over `state.db`. A file without the engine's tables is no replica's. Another replica's has another
 *  id than the file `state.id` beside it. Either id may be missing after a crash, and is then taken from the other. */
import { randomBytes } from 'node:crypto'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

import { ClustorError, foreignFile } from '../../base/errors.js'
import type { SqliteConnection } from '../driver/connection.js'
import { prepareOwn } from '../driver/own-statement.js'

/** The id within a database. */
export interface IdRow {
  readId(): string | undefined
  writeId(id: string): void
}

const idBytes = 16

export const idPathOf = (path: string): string => join(dirname(path), 'state.id')

export const isNewFile = (path: string): boolean =>
  (statSync(path, { throwIfNoEntry: false })?.size ?? 0) === 0

/** Call it before anything is written to a file that is not new. @throws ERR_SNAPSHOT_CORRUPT */
export function assertEngineTables(connection: SqliteConnection, path: string): void {
  const tables =
    "SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name <> '_clustor_header'"
  const first = prepareOwn(connection, tables).get() as { name: string } | undefined
  if (first !== undefined && first.name !== '_clustor_header')
    throw foreignError(path, 'it is an export, or the database of another program')
}

/** @param mayWrite whether missing ids are written. @throws ERR_SNAPSHOT_CORRUPT */
export function assertOwnId(
  row: IdRow,
  path: string,
  { mayWrite }: { readonly mayWrite: boolean },
): void {
  const [inside, beside] = [row.readId(), readIdFile(path)]
  if (inside !== undefined && beside !== undefined && inside !== beside)
    throw foreignError(path, 'it belongs to another replica, partition or cluster')
  if (!mayWrite) return
  const id = inside ?? beside ?? randomBytes(idBytes).toString('hex')
  try {
    if (beside === undefined) writeFileSync(idPathOf(path), id, { mode: 0o600 })
    if (inside === undefined) row.writeId(id)
  } catch {
    // A full disk must not keep a replica from opening. The next start tries again.
  }
}

function readIdFile(path: string): string | undefined {
  try {
    const text = readFileSync(idPathOf(path), 'latin1')
    return text.length === 2 * idBytes && /^[\da-f]+$/.test(text) ? text : undefined
  } catch {
    return undefined
  }
}

const foreignError = (path: string, cause: string): ClustorError =>
  new ClustorError(
    'ERR_SNAPSHOT_CORRUPT',
    `${path} ${foreignFile}: ${cause}. Move it away; to serve its rows, load it into a new partition with clustor sql import`,
    { fields: { path, isForeign: true } },
  )
