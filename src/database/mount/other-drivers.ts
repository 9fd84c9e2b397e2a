/** The drivers of the option `otherDrivers`: `sqlite3`, its forks, and `libsql`. None of their methods is wrapped. Their SQLite only
 *  loads the addon, whose file system does the rest (docs/explanation/mounts.md). */
import { MessageChannel, receiveMessageOnPort, Worker } from 'node:worker_threads'

import { ClustorError, messageOf } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'

/** The exports of libsql's binary. The last three take a connection as `this`. */
interface LibsqlAddon {
  readonly databaseOpen: (...settings: unknown[]) => object
  readonly databaseExecSync: (sql: string) => void
  readonly databaseLoadExtension: (file: string) => void
  readonly databaseClose: () => void
}

/** The addon looks for this table in the connection that loads it (native/sqlite/library.cc). */
const createMarker = 'CREATE TABLE _clustor_other_driver (unused)'
const loadingMs = 60_000
/** A path, a token, a cipher, a key, a timeout and another key. Early versions ignore the last ones. */
const libsqlSettings = [':memory:', '', 'aes256cbc', '', 0, '']

/** `sqlite3` loads an extension only through the event loop, and its first connection would not wait for that. So another thread
 *  does it, in the same copy of the binary, while `require` is blocked. */
const sqlite3Loader = `
const { binary, extension, createMarker, port, done } = require('node:worker_threads').workerData
const { promisify } = require('node:util')
async function load() {
  const addon = { exports: {} }
  process.dlopen(addon, binary)
  const { Database } = addon.exports
  Database.prototype.emit = () => false
  let connection
  await promisify((callback) => (connection = new Database(':memory:', callback)))()
  await promisify(connection.exec).call(connection, createMarker)
  await promisify(connection.loadExtension).call(connection, extension)
  await promisify(connection.close).call(connection)
}
load()
  .catch((error) => port.postMessage(String(error?.message)))
  .finally(() => {
    Atomics.store(done, 0, 1)
    Atomics.notify(done, 0)
  })`

/** The binaries of this thread that have loaded the addon. */
const attached = new Set<string>()

/** Does nothing unless the binary is such a driver. If no mount has the option, the node logs that instead.
 *  @param addon its exports. @throws ERR_INVALID_ARGUMENT, because the driver might otherwise write to a local file. */
export function attachOtherDriver(addon: unknown, binary: string): void {
  const name = nameOf(addon)
  if (name === null || attached.has(binary) || !loadAddon().mounts.admitDriver(name)) return
  const extension = loadAddon().sqlite.extensionFile()
  try {
    if (name === 'libsql') loadIntoLibsql(addon as LibsqlAddon, extension)
    else loadIntoSqlite3(binary, extension)
  } catch (cause) {
    const message = `${binary} cannot use the mounts with otherDrivers, because it has not loaded clustor as a SQLite extension (${messageOf(cause)}); install a current version of ${name} that allows extensions`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause, fields: { path: binary } })
  }
  attached.add(binary)
}

function nameOf(addon: unknown): 'sqlite3' | 'libsql' | null {
  if (typeof addon !== 'object' || addon === null) return null
  const has = (...names: string[]): boolean => names.every((name) => name in addon)
  if (has('Database', 'Statement', 'OPEN_READWRITE', 'VERSION_NUMBER')) return 'sqlite3'
  return has('databaseOpen', 'databaseExecSync') ? 'libsql' : null
}

function loadIntoLibsql(addon: LibsqlAddon, extension: string): void {
  const connection = addon.databaseOpen(...libsqlSettings)
  try {
    addon.databaseExecSync.call(connection, createMarker)
    addon.databaseLoadExtension.call(connection, extension)
  } finally {
    addon.databaseClose.call(connection)
  }
}

function loadIntoSqlite3(binary: string, extension: string): void {
  const done = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  const { port1: failures, port2: port } = new MessageChannel()
  new Worker(sqlite3Loader, {
    eval: true,
    name: 'clustor',
    workerData: { binary, extension, createMarker, port, done },
    transferList: [port],
    // The application's loaders and preloaded modules are not for this thread.
    execArgv: [],
    env: {},
  }).unref()
  const isLate = Atomics.wait(done, 0, 0, loadingMs) === 'timed-out'
  const failure = receiveMessageOnPort(failures)
  failures.close()
  if (isLate) throw new Error(`it has not answered within ${loadingMs} ms`)
  if (failure !== undefined) throw new Error(String(failure.message))
}
