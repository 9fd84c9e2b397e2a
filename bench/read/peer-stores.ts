import { join } from 'node:path'
import type { PeerModules } from '../append/peer-install.js'
import { replayBatchBytes, type EntryGroups, type ReadStore } from './store.js'

export const readPeerNames = ['better-sqlite3', 'lmdb', 'classic-level'] as const
export type ReadPeerName = (typeof readPeerNames)[number]

/** Fills a peer, with the schema and the settings of `bench append`. */
export async function openPeerStore(
  name: ReadPeerName,
  modules: PeerModules,
  directory: string,
  groups: EntryGroups,
): Promise<ReadStore> {
  switch (name) {
    case 'better-sqlite3':
      return openSqlite(modules.get(name) as SqliteModule, directory, groups)
    case 'lmdb':
      return await openLmdb(modules.get(name) as LmdbModule, directory, groups)
    case 'classic-level':
      return await openLevel(modules.get(name) as LevelModule, directory, groups)
  }
}

interface SqliteStatement {
  run(index: number, payload: Uint8Array): unknown
  pluck(): SqliteStatement
  get(index: number): Uint8Array | undefined
  iterate(): Iterable<Uint8Array>
}

type SqliteModule = new (path: string) => {
  exec(text: string): unknown
  prepare(text: string): SqliteStatement
  close(): void
}

function openSqlite(Database: SqliteModule, directory: string, groups: EntryGroups): ReadStore {
  const database = new Database(join(directory, 'sqlite'))
  database.exec('pragma journal_mode=WAL; create table log(id integer primary key, payload blob)')
  const insert = database.prepare('insert into log values(?, ?)')
  for (const group of groups) {
    database.exec('begin')
    for (const { index, payload } of group) insert.run(index, payload)
    database.exec('commit')
  }
  database.exec('pragma wal_checkpoint(TRUNCATE)')
  const all = database.prepare('select payload from log order by id').pluck()
  const one = database.prepare('select payload from log where id = ?').pluck()
  return {
    replay: (visit) => {
      for (const payload of all.iterate()) if (!visit(payload)) return
    },
    get: (index) => one.get(index),
    close: () => {
      database.close()
    },
  }
}

interface LmdbModule {
  readonly open: (options: object) => {
    put(key: number, value: Uint8Array): Promise<boolean>
    get(key: number): Uint8Array | undefined
    getRange(): Iterable<{ readonly value: Uint8Array }>
    close(): Promise<void>
  }
}

async function openLmdb(
  module: LmdbModule,
  directory: string,
  groups: EntryGroups,
): Promise<ReadStore> {
  const path = join(directory, 'lmdb')
  const store = module.open({ path, encoding: 'binary', keyEncoding: 'uint32' })
  for (const group of groups) {
    await Promise.all(group.map(({ index, payload }) => store.put(index, payload)))
  }
  return {
    replay: (visit) => {
      for (const { value } of store.getRange()) if (!visit(value)) return
    },
    get: (index) => store.get(index),
    close: () => store.close(),
  }
}

interface LevelModule {
  readonly ClassicLevel: new (
    path: string,
    options: object,
  ) => {
    open(): Promise<void>
    batch(operations: readonly object[]): Promise<void>
    compactRange(start: Uint8Array, end: Uint8Array): Promise<void>
    get(key: Uint8Array): Promise<Uint8Array | undefined>
    values(options: object): AsyncIterable<Uint8Array>
    close(): Promise<void>
  }
}

async function openLevel(
  { ClassicLevel }: LevelModule,
  directory: string,
  groups: EntryGroups,
): Promise<ReadStore> {
  const encodings = { keyEncoding: 'buffer', valueEncoding: 'buffer', compression: false }
  const database = new ClassicLevel(join(directory, 'level'), encodings)
  await database.open()
  for (const group of groups) {
    await database.batch(
      group.map(({ index, payload }) => ({ type: 'put', key: levelKey(index), value: payload })),
    )
  }
  // A compaction in the background would count as the CPU time of whichever store is measured.
  await database.compactRange(levelKey(0), levelKey(Number.MAX_SAFE_INTEGER))
  return {
    replay: async (visit) => {
      for await (const payload of database.values({ highWaterMarkBytes: replayBatchBytes })) {
        if (!visit(payload)) return
      }
    },
    get: (index) => database.get(levelKey(index)),
    close: () => database.close(),
  }
}

function levelKey(index: number): Buffer {
  const key = Buffer.allocUnsafe(8)
  key.writeBigUInt64BE(BigInt(index))
  return key
}
