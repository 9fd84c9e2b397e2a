/** Moves a SQLite file into a partition, or out of one. */
import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { open, rename, rm } from 'node:fs/promises'

import { ClustorError, messageOf } from '../../base/errors.js'
import { isBytes } from '../../base/values.js'
import { heldBytesMax, packData } from '../../database/tasks/sql-operation.js'
import type { ImportPlan, SqlAccess } from '../../database/tasks/sql-operation.js'
import type { Progress } from '../../index.js'
import { keepOnlyHistory } from './file-history.js'
import type { ImportSource } from './import-source.js'
import { assertIntact, declareUnknownFunctions, loadDriver } from './sqlite-file.js'
import type { SourceStatement } from './table-rows.js'

export interface TransferOptions {
  readonly signal: AbortSignal
  readonly onProgress: (progress: Progress) => void
}

interface ImportOptions extends TransferOptions {
  readonly baseline?: string | undefined
  readonly onWarning: (warning: string) => void
}

interface Batch {
  readonly steps: { readonly sql: string; readonly rows: (readonly unknown[])[] }[]
  rowCount: number
  byteCount: number
}

/** A replica applies a batch in a few milliseconds. */
const batchBytes = 256 * 1024
/** Where the log carries statements, a row must fit into a request. */
const loggedRowBytesMax = 3 * 1024 * 1024
const pieceBytes = 1024 * 1024

/** The partition runs no command until it has all of the file. If the import fails, the partition is empty again. */
export async function importFile(
  send: SqlAccess,
  source: ImportSource,
  { baseline, signal, onProgress, onWarning }: ImportOptions,
): Promise<ImportPlan> {
  const id = randomUUID()
  const data = packData(source.histories)
  const {
    copiesShadowTables = false,
    logsPages = false,
    ...plan
  } = await send<ImportPlan>({
    step: 'begin-import',
    id,
    baseline: baseline ?? null,
    data,
  })
  try {
    if (!logsPages) source.assertFitsStatementLog()
    if (source.autoVacuum !== 'NONE') await keepAutoVacuum(send, source, { logsPages, onWarning })
    const rowBytesMax = logsPages ? heldBytesMax : loggedRowBytesMax
    const total = copiesShadowTables ? source.storedRowCount : source.rowCount
    let sequence = 0
    let done = 0
    let schemaDone = 0
    for (const { steps, rowCount } of batchesOf(
      source.statements(copiesShadowTables),
      rowBytesMax,
    )) {
      signal.throwIfAborted()
      await sendPart(send, { id, sequence: ++sequence }, packData(steps), { logsPages }).catch(
        (cause: unknown) => {
          if (!(cause instanceof ClustorError)) throw cause
          const message = `the import failed at "${steps[0]?.sql.slice(0, 80) ?? ''}": ${cause.message}`
          throw new ClustorError(cause.code, message, { cause })
        },
      )
      done += rowCount
      // Each statement of the schema is a write of its own, so they can take longer than the rows.
      if (rowCount === 0)
        onProgress({
          step: 'importing the schema',
          unit: 'entries',
          done: ++schemaDone,
          total: null,
        })
      else onProgress({ step: 'importing rows', unit: 'entries', done, total })
    }
  } catch (error) {
    // If this fails too, the next import starts over.
    await send({ step: 'abort-import', id }).catch(() => undefined)
    throw error
  }
  await send({ step: 'finish-import', id })
  for (const warning of source.warnings) onWarning(warning)
  for (const { name, value } of source.headerPragmas) {
    if (copiesShadowTables || value === 0) continue
    onWarning(
      `${name} was not imported; finalize the upgrade, and run PRAGMA ${name} = ${value} before the application starts`,
    )
  }
  return plan
}

/** The mode changes only in a vacuum, which takes no time while the database is empty. */
async function keepAutoVacuum(
  send: SqlAccess,
  { autoVacuum }: ImportSource,
  { logsPages, onWarning }: Pick<ImportOptions, 'onWarning'> & { readonly logsPages: boolean },
): Promise<void> {
  if (logsPages) {
    const enablesFull = autoVacuum === 'FULL'
    await send({ step: 'vacuum', id: randomUUID(), enablesIncremental: true, enablesFull })
    return
  }
  onWarning(
    `auto_vacuum = ${autoVacuum} was not imported, because the database uses statement-based replication; clustor sql vacuum shrinks it`,
  )
}

async function sendPart(
  send: SqlAccess,
  part: { readonly id: string; readonly sequence: number },
  data: Uint8Array,
  { logsPages }: { readonly logsPages: boolean },
): Promise<unknown> {
  if (!logsPages || data.length <= 2 * batchBytes) return send({ step: 'import', ...part, data })
  for (let offset = 0; offset < data.length; offset += pieceBytes)
    await send({
      step: 'hold-import',
      ...part,
      offset,
      data: data.subarray(offset, offset + pieceBytes),
    })
  return send({ step: 'held-import', ...part, byteCount: data.length })
}

/** A batch has rows of one table, or one other statement, so that an error can name it. */
function* batchesOf(
  statements: Iterable<SourceStatement>,
  rowBytesMax: number,
): Generator<Batch, void> {
  let batch: Batch | null = null
  let lastTable: string | undefined
  for (const { sql, parameters, table } of statements) {
    const byteCount = parameters.reduce<number>((sum, value) => sum + bytesOf(value), 32)
    if (byteCount > rowBytesMax) {
      throw new ClustorError(
        'ERR_TOO_LARGE',
        `a row of ${String(table)} has ${byteCount} bytes, and the limit is ${rowBytesMax}; split its values`,
      )
    }
    if (
      batch !== null &&
      (table === undefined || table !== lastTable || batch.byteCount + byteCount > batchBytes)
    ) {
      yield batch
      batch = null
    }
    batch ??= { steps: [], rowCount: 0, byteCount: 0 }
    const last = batch.steps.at(-1)
    if (last?.sql === sql) last.rows.push(parameters)
    else batch.steps.push({ sql, rows: [parameters] })
    batch.byteCount += byteCount + (last?.sql === sql ? 0 : sql.length)
    batch.rowCount += table === undefined ? 0 : 1
    lastTable = table
  }
  if (batch !== null) yield batch
}

const bytesOf = (value: unknown): number =>
  20 + (typeof value === 'string' || isBytes(value) ? Buffer.byteLength(value) : 0)

/** @throws ERR_INVALID_ARGUMENT if it exists, or has a journal that SQLite would apply to it. */
export function assertNewFile(file: string): void {
  const existing = ['', '-wal', '-journal']
    .map((suffix) => file + suffix)
    .find((name) => existsSync(name))
  if (existing === undefined) return
  const message = `${existing} exists; delete it, or give another file name`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

/** Writes the database as of one entry, with its history of migrations. @returns the migrations that it includes. */
export async function exportFile(
  send: SqlAccess,
  file: string,
  options: TransferOptions,
): Promise<readonly string[]> {
  const { Database } = loadDriver()
  assertNewFile(file)
  const partial = `${file}.${process.pid}.partial`
  const compact = `${file}.${process.pid}.compact`
  try {
    const migrations = await download(send, partial, options)
    const connection = new Database(partial)
    try {
      connection.exec('PRAGMA journal_mode = DELETE')
      declareUnknownFunctions(connection)
      keepOnlyHistory(connection)
      assertIntact(connection)
      await using handle = await open(compact, 'wx', 0o600)
      // It leaves out deleted rows and the results that the engine has stored. Unlike a plain VACUUM, it keeps all rowids.
      connection.prepare('VACUUM INTO ?').run(compact)
      await handle.sync()
    } finally {
      connection.close()
    }
    await rename(compact, file)
    return migrations
  } catch (cause) {
    if (cause instanceof ClustorError || options.signal.aborted) throw cause
    throw new ClustorError('ERR_IO', `cannot export to ${file}: ${messageOf(cause)}`, { cause })
  } finally {
    for (const name of [partial, compact]) await rm(name, { force: true })
  }
}

async function download(
  send: SqlAccess,
  file: string,
  { signal, onProgress }: TransferOptions,
): Promise<readonly string[]> {
  await using handle = await open(file, 'wx', 0o600)
  const id = randomUUID()
  const migrations = await send<string[]>({ step: 'begin-export', id, dropsEngineTables: true })
  try {
    for (let offset = 0; ;) {
      signal.throwIfAborted()
      const chunk = await send<Uint8Array>({ step: 'export', id, offset })
      if (chunk.length === 0) break
      await handle.appendFile(chunk)
      offset += chunk.length
      onProgress({ step: 'exporting', unit: 'bytes', done: offset, total: null })
    }
  } finally {
    await send({ step: 'end-export', id }).catch(() => undefined)
  }
  await handle.sync()
  return migrations
}
