/** Runs Prisma's own libSQL adapter, which converts values and errors, on `sqlClient`. */
import { createRequire } from 'node:module'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { invalidArgument } from '../../base/values.js'
import type { AnyDefinition, MachineHandle } from '../../machine/handle.js'
import { packageRoot } from '../../native/package-files.js'
import { keysOf, refuseUnknown } from '../../options/check.js'
import type { SqlReadOptions } from '../sessions/handle-arguments.js'
import type { SqlClient, SqlClientStatement, SqlTransaction } from './client-types.js'
import { positionalRows, SqlClientError } from './result-set.js'
import { openClient } from './sql-client.js'

/** The options of `prismaAdapter`. */
export interface PrismaAdapterOptions extends SqlReadOptions {
  /** How dates are stored. A file that Prisma wrote without a driver adapter, as was usual before version 7, needs `unixepoch-ms`.
   *  Default: `iso8601`. */
  readonly timestampFormat?: 'iso8601' | 'unixepoch-ms' | undefined
}

/** The `adapter` of a `PrismaClient`. */
export interface PrismaAdapter {
  /** The provider that the Prisma schema must name. */
  readonly provider: 'sqlite'
  /** The name in Prisma's messages. */
  readonly adapterName: string
  /** Prisma calls it, and gets its `SqlDriverAdapter`. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- These declarations must compile where Prisma is not installed.
  connect(): Promise<any>
}

interface DriverAdapter {
  queryRaw(query: object): Promise<unknown>
  executeRaw(query: object): Promise<number>
  executeScript(script: string): Promise<void>
  startTransaction(isolationLevel?: string): Promise<unknown>
  dispose(): Promise<void>
}

interface LibsqlFactory {
  createClient(): object
  connect(): Promise<DriverAdapter>
}

type LibsqlFactoryClass = new (config: object, options: object) => LibsqlFactory

const peer = '@prisma/adapter-libsql'
const identity = { provider: 'sqlite', adapterName: 'clustor' } as const
const optionNames = keysOf<PrismaAdapterOptions>({
  staleMs: 0,
  localTransactions: 0,
  timestampFormat: 0,
})

/** A driver adapter for Prisma 7, with the error codes of a file and concurrent calls: docs/guide/sql-libraries.md.
 *  @param handle of a `defineDatabase` partition, from `node.replicate` or `client.machine`.
 *  @throws ERR_INVALID_ARGUMENT for anything else, and for an option; ERR_PACKAGE_MISSING without `@prisma/adapter-libsql`. */
export function prismaAdapter(
  handle: MachineHandle<AnyDefinition>,
  options: PrismaAdapterOptions = {},
): PrismaAdapter {
  refuseUnknown('prismaAdapter', options, optionNames)
  const { timestampFormat = 'iso8601', ...readOptions } = options
  if (!['iso8601', 'unixepoch-ms'].includes(timestampFormat))
    throw invalidArgument('timestampFormat', timestampFormat, "'iso8601' or 'unixepoch-ms'")
  const open = (): SqlClient => openClient(handle, readOptions, positionalRows)
  // Prisma connects only for its first query, which is too late to report a wrong argument.
  open().close()
  const Factory = loadFactory()
  return {
    ...identity,
    connect: () => Promise.resolve(adapterOn(open(), new Factory({}, { timestampFormat }))),
  }
}

/** A linked or bundled clustor cannot resolve its peers, so the working directory is searched too. */
function loadFactory(): LibsqlFactoryClass {
  for (const directory of [packageRoot ?? '.', '.']) {
    try {
      const load = createRequire(path.resolve(directory, 'package.json'))
      // The web build does not load libSQL's addon.
      const { PrismaLibSql } = load(`${peer}/web`) as { PrismaLibSql?: LibsqlFactoryClass }
      if (PrismaLibSql !== undefined) return PrismaLibSql
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'MODULE_NOT_FOUND' && code !== 'ERR_PACKAGE_PATH_NOT_EXPORTED') throw error
    }
  }
  const message = `prismaAdapter needs version 7 of the package ${peer}: npm install ${peer}@7`
  throw new ClustorError('ERR_PACKAGE_MISSING', message, { fields: { package: peer } })
}

/** An adapter of Prisma's runs one call at a time, so each call gets its own. They share the client, with its pragmas and undecided writes. */
function adapterOn(client: SqlClient, factory: LibsqlFactory): DriverAdapter {
  const shared = {
    execute: executorOf(client),
    executeMultiple: (script: string) => client.executeMultiple(script),
    transaction: async () => {
      const transaction = await client.transaction()
      return {
        execute: executorOf(transaction),
        commit: () => transaction.commit(),
        rollback: () => transaction.rollback(),
      }
    },
  }
  factory.createClient = () => shared
  return {
    ...identity,
    queryRaw: async (query) => (await factory.connect()).queryRaw(query),
    executeRaw: async (query) => (await factory.connect()).executeRaw(query),
    executeScript: async (script) => (await factory.connect()).executeScript(script),
    startTransaction: async (level) => (await factory.connect()).startTransaction(level),
    dispose: () => {
      client.close()
      return Promise.resolve()
    },
  }
}

/** Prisma recognizes a missing table or column by the beginning of SQLite's own message. */
function executorOf(target: SqlClient | SqlTransaction): SqlTransaction['execute'] {
  return async (statement: SqlClientStatement) => {
    try {
      return await target.execute(statement)
    } catch (error) {
      if (error instanceof SqlClientError)
        error.message = error.message.replace(/^SQLITE_ERROR: /, '')
      throw error
    }
  }
}
