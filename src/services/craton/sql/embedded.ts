import { createHash, randomBytes } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { PGlite } from '@electric-sql/pglite'
import { decrypt, encrypt } from '../keys/cipher.js'
import { adoptCopy } from './copied-files.js'
import type { Engine, Rows } from './database.js'
import { EncryptedFiles } from './encrypted-files.js'
import { addExtensions } from './extensions.js'
import { readerSetupSql } from './reading.js'
import { literal } from './quoting.js'
import { setupSql } from './setup.js'
import { syncPaths } from '../store/durable.js'

/** Settings of PostgreSQL for a database of one session that can be made again from the log. What a killed process had not
 *  written yet is taken from there again, since the position is written with it. */
const settings = [
  'shared_buffers=32MB',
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
  /** What `current_database()` returns. */
  readonly name: string
}

export interface Embedded {
  readonly pglite: PGlite
  /** Its files are as the last `close` left them. */
  readonly wasClosed: boolean
  /** Ends the database so that the next start trusts its files. */
  readonly close: () => Promise<void>
}

/** Opens a tenant's database, and makes it when it is missing. PostgreSQL runs inside this process, as WebAssembly, and its files are
 *  encrypted with a key of their own, which the tenant's key wraps. */
export async function openDatabase(
  { directory, name }: Place,
  tenantKey: Buffer,
): Promise<Embedded> {
  const files = path.join(directory, 'data')
  const state = enter(directory)
  if (state === 'lost') rmSync(files, { recursive: true, force: true })
  const key = openKey(path.join(directory, 'key'), tenantKey)
  adoptCopy(directory, tenantKey, key)
  const isNew = !existsSync(files)
  const wasClosed = state === 'closed' && !isNew
  if (isNew) await copyTemplate(files, key)
  // A rebuild renames the directory of an open database, so from here on its files are found through the working directory.
  process.chdir(directory)
  const synced = wasClosed ? changeTimes() : new Map<string, number>()
  const database = await PGlite.create({
    fs: new EncryptedFiles('data', key),
    database: isNew ? 'postgres' : name,
    startParams: startParams(),
  })
  await addExtensions(database)
  // ALTER DATABASE cannot rename the one that it runs in.
  if (isNew)
    await database.exec(
      `SET LOCAL synchronous_commit = on; UPDATE pg_database SET datname = ${literal(name)}`,
    )
  const close = async (): Promise<void> => {
    await database.close()
    const changed = [...changeTimes()].filter(([file, ms]) => synced.get(file) !== ms)
    await syncPaths(changed.map(([file]) => file))
    writeFileSync('state', `${setupHash} closed`)
    process.chdir('/')
  }
  return { pglite: database, wasClosed, close }
}

function changeTimes(): Map<string, number> {
  const names = ['.', ...readdirSync('.', { recursive: true, encoding: 'utf8' })]
  return new Map(names.map((file) => [file, statSync(file).ctimeMs]))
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
export async function discardWal(database: PGlite): Promise<boolean> {
  const list = (): string[] =>
    readdirSync('data/pg_wal').filter((name) => /^[0-9A-F]{24}$/.test(name))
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

/** PGlite behind the interface that both back ends share. */
export function engineOf(database: PGlite): Engine {
  const exec = async (sql: string, options = {}): Promise<Rows[]> => database.exec(sql, options)
  return {
    query: (sql, params, options) => database.query(sql, params, options),
    exec,
    copy: (statements, lines) =>
      exec(statements.replace('FROM STDIN', `FROM '/dev/blob'`), { blob: new Blob([lines]) }),
    warn: (message) => {
      console.error(message)
    },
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

/** Making a database takes seconds, copying one does not. So the first one of an installation is kept beside the code, where
 *  that is allowed. It holds no event. */
async function copyTemplate(files: string, key: Buffer): Promise<void> {
  const template = fileURLToPath(new URL(`../template-${setupHash}`, import.meta.url))
  const plain = existsSync(template) ? template : `${files}.template`
  if (plain !== template) {
    rmSync(plain, { recursive: true, force: true })
    await createDatabase(plain)
    keepTemplate(plain, template)
  }
  const building = `${files}.building`
  rmSync(building, { recursive: true, force: true })
  mkdirSync(building)
  encryptFolder(plain, '/', new EncryptedFiles(building, key))
  if (plain !== template) rmSync(plain, { recursive: true, force: true })
  renameSync(building, files)
}

function encryptFolder(source: string, folder: string, target: EncryptedFiles): void {
  for (const entry of readdirSync(path.join(source, folder), { withFileTypes: true })) {
    const name = path.join(folder, entry.name)
    if (entry.isDirectory()) {
      target.mkdir(name, { mode: 0o700 })
      encryptFolder(source, name, target)
    } else target.writeFile(name, readFileSync(path.join(source, name)), { mode: 0o600 })
  }
}

/** Advisory locks would belong to the one session that all clients share. No other database is ever made, so the templates go. */
const embeddedSetupSql = `${setupSql};
${readerSetupSql}
CREATE ROLE reader;
GRANT pg_read_all_data TO reader;
REVOKE EXECUTE ON FUNCTION set_config(text, text, boolean) FROM PUBLIC;
DO $$ DECLARE lock regprocedure; BEGIN
  FOR lock IN SELECT oid FROM pg_proc WHERE proname ~ '^pg_(try_)?advisory_(?!unlock_all)' LOOP
    EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM PUBLIC', lock);
  END LOOP;
END $$;
DELETE FROM pg_database WHERE datistemplate`

const setupHash = createHash('sha256').update(embeddedSetupSql).digest('hex').slice(0, 12)

async function createDatabase(directory: string): Promise<void> {
  const initDbStartParams = ['--wal-segsize=1']
  const database = await PGlite.create(directory, { startParams: startParams(), initDbStartParams })
  const { rows } = await database.query<{ oid: number }>(
    'SELECT oid FROM pg_database WHERE datistemplate',
  )
  await database.exec(embeddedSetupSql)
  await database.close()
  for (const { oid } of rows) rmSync(path.join(directory, 'base', String(oid)), { recursive: true })
}

function keepTemplate(database: string, template: string): void {
  const copy = `${template}.${process.pid}`
  try {
    cpSync(database, copy, { recursive: true })
    renameSync(copy, template)
  } catch {
    // Another process was faster, or the installation is read-only: the next database takes seconds again.
    rmSync(copy, { recursive: true, force: true })
  }
}

const startParams = (): string[] => [
  ...PGlite.defaultStartParams,
  ...settings.flatMap((setting) => ['-c', setting]),
]
