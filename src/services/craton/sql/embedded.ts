import { randomBytes } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import type { Stats } from 'node:fs'
import path from 'node:path'
import { PGlite } from '@electric-sql/pglite'
import { unpackTar } from 'modern-tar'
import { decrypt, encrypt } from '../keys/cipher.js'
import { adoptCopy } from './copied-files.js'
import type { Engine, Rows } from './database.js'
import { setupHash } from './embedded-setup.js'
import { EncryptedFiles } from './encrypted-files.js'
import { FileSizes, findCutFile, sizesName } from './file-sizes.js'
import type { Installation } from './installation.js'
import { startPGlite } from './installation.js'
import { MovingDirectory } from './moving-directory.js'
import { literal } from './quoting.js'
import { syncPaths } from '../store/durable.js'

/** Settings of PostgreSQL for a database of one session that can be made again from the log. What a killed process had not
 *  written yet is taken from there again, since the position is written with it. */
const settings = [
  // No transaction is serializable.
  'max_pred_locks_per_transaction=10',
  'fsync=off',
  'full_page_writes=off',
  'synchronous_commit=off',
  'timezone=UTC',
  'wal_level=minimal',
  'max_wal_senders=0',
  // A recycled segment would keep erased rows.
  'wal_recycle=off',
  'min_wal_size=2MB',
  'max_wal_size=16MB',
  'default_statistics_target=10',
]

/** What PGlite throws to leave PostgreSQL's main loop in the ordinary way. */
const ordinaryExits = [99, 100]

export interface Place {
  readonly directory: string
  /** A rebuild renames the directory to this while its database is open. */
  readonly liveDirectory: string
  /** What `current_database()` returns. */
  readonly name: string
  /** PostgreSQL's `shared_buffers`. */
  readonly bufferBytes: number
}

/** What all databases of a node share. */
interface SharedParts {
  readonly installation: Installation
  /** Returns the files of an empty database, as a tar archive. */
  readonly readTemplate: () => Promise<Uint8Array>
  /** Ends the thread of a database that is damaged. Its next start makes it again. */
  readonly onDamage: (problem: string) => never
}

export interface Embedded {
  readonly pglite: PGlite
  readonly files: EncryptedFiles
  /** Its files are as the last `close` left them. */
  readonly wasClosed: boolean
  readonly sizes: FileSizes
  /** Gives the files up, and calls `onDamage`. */
  readonly discard: (problem: string) => never
  /** Ends the database so that the next start trusts its files. */
  readonly close: () => Promise<void>
}

/** Opens a tenant's database, and makes it when it is missing. PostgreSQL runs inside this thread, as WebAssembly, and its files are
 *  encrypted with a key of their own, which the tenant's key wraps. */
export async function openDatabase(
  { directory, liveDirectory, name, bufferBytes }: Place,
  tenantKey: Buffer,
  { installation, readTemplate, onDamage }: SharedParts,
): Promise<Embedded> {
  const data = path.join(directory, 'data')
  const state = enter(directory)
  if (state === 'lost') {
    for (const name of [sizesName, 'data'])
      rmSync(path.join(directory, name), { recursive: true, force: true })
  }
  const key = openKey(path.join(directory, 'key'), tenantKey)
  adoptCopy(directory, tenantKey, key)
  const isNew = !existsSync(data)
  const wasClosed = state === 'closed' && !isNew
  if (isNew) await copyTemplate(await readTemplate(), data, key)
  const home = new MovingDirectory(directory, liveDirectory)
  const distrust = (): void =>
    home.use((present) => rmSync(path.join(present, 'state'), { force: true }))
  const discard = (problem: string): never => {
    distrust()
    return onDamage(problem)
  }
  const found = statAll(directory)
  const foundSizes = dataSizes(found)
  const cut = findCutFile(directory, foundSizes)
  if (cut !== null) discard(cut)
  const sizes = new FileSizes(home, foundSizes, discard)
  if (!wasClosed || !found.has(sizesName)) sizes.saveAll()
  const files = new EncryptedFiles(home, 'data', key, sizes)
  const database = await startPGlite(installation, {
    fs: files,
    database: isNew ? 'postgres' : name,
    startParams: [...startParams(), '-c', `shared_buffers=${bufferBytes}B`],
  })
  // ALTER DATABASE cannot rename the one that it runs in.
  if (isNew)
    await database.exec(
      `SET LOCAL synchronous_commit = on; UPDATE pg_database SET datname = ${literal(name)}`,
    )
  const close = async (): Promise<void> => {
    await database.close()
    sizes.close()
    await home
      .use((present) => syncAndMarkClosed(present, wasClosed ? found : new Map()))
      .catch((error: unknown) => {
        // The next sync would succeed without the pages that this one has dropped.
        distrust()
        throw error
      })
  }
  return { pglite: database, files, wasClosed, sizes, discard, close }
}

/** @param synced the files as they were at the last sync. */
async function syncAndMarkClosed(
  directory: string,
  synced: ReadonlyMap<string, Stats>,
): Promise<void> {
  const changed = [...statAll(directory)].filter(
    ([file, { ctimeMs }]) => synced.get(file)?.ctimeMs !== ctimeMs,
  )
  await syncPaths(changed.map(([file]) => path.join(directory, file)))
  writeFileSync(path.join(directory, 'state'), `${setupHash} closed`)
}

function statAll(directory: string): Map<string, Stats> {
  const names = ['.', ...readdirSync(directory, { recursive: true, encoding: 'utf8' })]
  return new Map(names.map((file) => [file, statSync(path.join(directory, file))]))
}

/** The sizes of the files below `data`, by the names that PostgreSQL has for them. */
function dataSizes(all: ReadonlyMap<string, Stats>): Map<string, number> {
  const sizes = new Map<string, number>()
  for (const [file, { size }] of all) {
    const [folder, ...rest] = file.split(path.sep)
    if (folder === 'data') sizes.set(rest.join('/'), size)
  }
  return sizes
}

/** PGlite has no checkpointer, so without this its WAL grows until the database is closed. */
export async function checkpointIfDue(database: PGlite): Promise<void> {
  const { rows } = await database.query(
    `SELECT FROM pg_control_checkpoint()
     WHERE pg_current_wal_insert_lsn() - redo_lsn > pg_size_bytes(current_setting('max_wal_size'))`,
  )
  if (rows.length > 0) await database.exec('CHECKPOINT')
}

/** Moves on until every present segment of the WAL is deleted. @returns whether they are. */
export async function discardWal({ pglite: database, files }: Embedded): Promise<boolean> {
  const list = (): string[] => files.readdir('pg_wal').filter((name) => /^[0-9A-F]{24}$/.test(name))
  const old = new Set(list())
  for (let round = 0; round <= old.size; round += 1) {
    await database.exec('SELECT pg_switch_wal(); CHECKPOINT')
    if (!list().some((name) => old.has(name))) return true
  }
  return false
}

/** PGlite swallows what ends PostgreSQL, and then answers every statement with nothing, or never. @param crash must not return. */
export function onCrash({ Module: module }: PGlite, crash: (error: unknown) => never): void {
  const step = module._PostgresMainLoopOnce.bind(module)
  module._PostgresMainLoopOnce = () => {
    try {
      step()
    } catch (error) {
      if (!ordinaryExits.includes((error as { status?: number }).status ?? 0)) crash(error)
      throw error
    }
  }
}

/** The size of PostgreSQL's memory, including what it has never touched. */
export const memoryBytesOf = (database: PGlite): number =>
  (database.Module as unknown as { HEAPU8: Uint8Array }).HEAPU8.length

/** PGlite behind the interface that both back ends share. */
export function engineOf(database: PGlite, warn: Engine['warn']): Engine {
  const exec = async (sql: string, options = {}): Promise<Rows[]> => database.exec(sql, options)
  return {
    query: (sql, params, options) => database.query(sql, params, options),
    exec,
    copy: (statements, lines) =>
      exec(statements.replace('FROM STDIN', `FROM '/dev/blob'`), { blob: new Blob([lines]) }),
    warn,
  }
}

/** Files are synced only at the end, so they outlive a killed process, but not a machine that went down with them open. The boot id of Linux
 *  tells the two apart; what did not survive is made again from the log, and so is what a version with another layout made. */
function enter(directory: string): 'closed' | 'killed' | 'lost' {
  const file = path.join(directory, 'state')
  const bootId = readBootId()
  const before = existsSync(file) ? readFileSync(file, 'utf8') : 'none'
  mkdirSync(directory, { recursive: true })
  writeFileSync(file, `${setupHash} ${bootId}`, { flush: true })
  if (before === `${setupHash} closed`) return 'closed'
  return before === `${setupHash} ${bootId}` ? 'killed' : 'lost'
}

/** Where the system has no boot id, each process counts as a boot: a database that was not closed is made again. */
function readBootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  } catch {
    return randomBytes(16).toString('hex')
  }
}

function openKey(file: string, tenantKey: Buffer): Buffer {
  if (existsSync(file)) return decrypt(tenantKey, readFileSync(file))
  const key = randomBytes(32)
  writeFileSync(file, encrypt(tenantKey, key), { mode: 0o600 })
  return key
}

async function copyTemplate(archive: Uint8Array, data: string, key: Buffer): Promise<void> {
  const building = `${data}.building`
  rmSync(building, { recursive: true, force: true })
  mkdirSync(building)
  const target = EncryptedFiles.at(building, key)
  for (const { header, data: bytes } of await unpackTar(archive)) {
    if (header.type === 'directory') target.mkdir(header.name, { mode: 0o700 })
    else target.writeFile(header.name, bytes ?? '', { mode: 0o600 })
  }
  renameSync(building, data)
}

export const startParams = (): string[] => [
  ...PGlite.defaultStartParams,
  ...settings.flatMap((setting) => ['-c', setting]),
]
