/** Makes the `backup()` of each driver copy one commit of a mount.
 *
 *  SQLite copies a few pages in each step, and begins again whenever another connection has written, so under other nodes' writes a
 *  backup would never end. Here it reads through a connection of its own, whose transaction stays open until the end. Readers block no
 *  writer of a mount, and the application's connection goes on seeing the newest commit. */
import { syncBuiltinESMExports } from 'node:module'

import { wrap } from './wrap.js'
import type { Method } from './wrap.js'

export interface Reader {
  exec(sql: string): unknown
  close(): unknown
}

export interface BackupPorts {
  /** @param connection the driver's native one. @param database the one with the public `prepare`. @returns null unless it is mounted. */
  mountedPathOf(connection: unknown, database: unknown): string | null
  openReadOnly(path: string): Reader
}

/** @param sqlite the exports of `node:sqlite`. */
export function guardNodeBackups(sqlite: object, ports: BackupPorts): void {
  wrap(sqlite, 'backup', (method, self, values) => {
    const [database, ...rest] = values
    const { source = 'main' } = Object(rest[1]) as { readonly source?: unknown }
    const path = isMain(source) ? ports.mountedPathOf(database, database) : null
    if (path === null) return method.apply(self, values)
    let reader: Reader
    try {
      reader = pin(ports.openReadOnly(path))
    } catch (error) {
      const failure = error as Error
      return Promise.reject(failure)
    }
    const copying = closingOnError(reader, () => method.call(self, reader, ...rest))
    return (copying as Promise<unknown>).finally(() => reader.close())
  })
  syncBuiltinESMExports()
}

/** @param prototype of the native connections of better-sqlite3, whose `backup` returns an object that makes the steps. */
export function guardBetterBackups(prototype: object, ports: BackupPorts): void {
  wrap(prototype, 'backup', (method, connection, values) => {
    const [database, source] = values
    const path = isMain(source) ? ports.mountedPathOf(connection, database) : null
    if (path === null) return method.apply(connection, values)
    const reader = pin(ports.openReadOnly(path))
    const backup = closingOnError(reader, () => method.apply(reader, values)) as object
    wrap(backup, 'close', (close: Method, self) => {
      const result = close.call(self)
      reader.close()
      return result
    })
    return backup
  })
}

const isMain = (schema: unknown): boolean =>
  typeof schema === 'string' && schema.toLowerCase() === 'main'

function pin(reader: Reader): Reader {
  closingOnError(reader, () => reader.exec('BEGIN; PRAGMA schema_version'))
  return reader
}

function closingOnError(reader: Reader, call: () => unknown): unknown {
  try {
    return call()
  } catch (error) {
    reader.close()
    throw error
  }
}
