/** An application with `standby`. Its connection is a model, as in tally-mount.ts, and the node's side is the real one. */
import { Deadline } from '../../../../src/database/mount/deadline.js'
import type { Draft } from '../../../../src/database/mount/draft.js'
import type { MountedDatabase } from '../../../../src/database/mount/mounted-database.js'
import { ThreadWriter } from '../../../../src/database/mount/thread-writer.js'
import { OpenTransactions } from '../../../../src/database/runtime/open-transactions.js'
import { fenceOf } from '../../../../src/database/standby/fence.js'
import type { ClustorError, Node } from '../../../../src/index.js'
import { mountedDatabase } from '../../../../src/node/databases/mounts.js'
import { PendingPartition } from '../../../../src/node/partitions/pending-partition.js'
import { applicationsOf } from '../../../../src/node/standby/applications.js'
import type { Migrator } from '../../../../src/node/standby/migrator.js'
import type { Standby } from '../../../../src/node/standby/standby.js'
import type { Replica } from '../../../../src/replica/replica.js'
import type { SqlDatabase } from '../../../../src/sqlite.js'

export interface ApplicationSettings {
  readonly partition: string
  readonly failoverMs: number
  readonly staleMs: number
  readonly timeoutMs: number
}

export interface Post {
  readonly id: number
  readonly text: string
  /** Of the application that has written it. */
  readonly generation: number
}

const neverClosed = new AbortController().signal
const createPosts = 'CREATE TABLE IF NOT EXISTS posts (id INTEGER PRIMARY KEY, text, generation)'

const databaseOn = (node: Node, partition: string): MountedDatabase =>
  mountedDatabase(partition, () => {
    const replica = node.partition(partition)
    return replica instanceof PendingPartition ? undefined : (replica as Replica | undefined)
  })

const writerOf = (database: MountedDatabase): ThreadWriter =>
  new ThreadWriter({
    database,
    client: 'an application',
    transactions: new OpenTransactions(0),
    isWriting: () => true,
    recallLock: () => false,
    onIdle: () => undefined,
  })

/** A migrator with `migratorTakesOver`. */
export class SimulatedMigrator {
  readonly migrator: Migrator
  readonly #mount: { readonly partition: string; readonly database: MountedDatabase }
  readonly #writer: ThreadWriter
  readonly #timeoutMs: number

  constructor(node: Node, { partition, failoverMs, timeoutMs }: ApplicationSettings) {
    this.#mount = { partition, database: databaseOn(node, partition) }
    this.#writer = writerOf(this.#mount.database)
    this.#timeoutMs = timeoutMs
    const onTakeover = (): void => undefined
    this.migrator = applicationsOf(node).migrate([this.#mount], { failoverMs, onTakeover })
  }

  /** One transaction. @param text of its post; null to change nothing. @param think runs between the lock and the commit. */
  async write(text: string | null, think = (): Promise<void> => Promise.resolve()): Promise<void> {
    const deadline = (): Deadline => new Deadline(this.#timeoutMs, neverClosed)
    const writer = this.#writer
    try {
      let base = (await writer.lock(deadline())).lock.log
      let checksum = base.newestChecksum
      const isCurrent = (log: typeof base): boolean =>
        log === base && log.newestChecksum === checksum
      const draft: Draft = {
        changesSchema: false,
        adopt: (log, { connection }) => {
          if (!isCurrent(log)) return false
          connection.run('INSERT INTO posts VALUES (NULL, ?, 0)', text)
          return true
        },
      }
      await think()
      if (text === null) return
      const commit = () =>
        this.migrator.commit(this.#mount, { draft, writer, isCurrent, deadline: deadline() })
      while (typeof (await commit()) === 'string') {
        base = await this.#mount.database.read(deadline())
        checksum = base.newestChecksum
      }
    } finally {
      writer.release()
    }
  }
}

export class SimulatedApplication {
  readonly standby: Standby
  /** Resolves when its process must end. */
  readonly ended: Promise<ClustorError | 'handover'>
  /** 0 until it is active. */
  generation = 0
  readonly #settings: ApplicationSettings
  readonly #database: MountedDatabase
  readonly #writer: ThreadWriter
  #confirmedMs = -Infinity
  #allowsStaleReads = true

  constructor(node: Node, settings: ApplicationSettings) {
    const { partition, failoverMs } = settings
    const database = databaseOn(node, partition)
    let end: (cause: ClustorError | 'handover') => void = () => undefined
    this.ended = new Promise((resolve) => (end = resolve))
    this.#settings = settings
    this.#database = database
    this.#writer = writerOf(database)
    const mount = {
      ...settings,
      database,
      confirm: (deadline: Deadline) => this.#confirm(deadline),
      endStaleReads: () => (this.#allowsStaleReads = false),
    }
    const events = { onDeposed: end, onHandover: () => end('handover') }
    this.standby = applicationsOf(node).standBy([mount], { failoverMs, ...events })
  }

  /** The first call of an active application. @returns what it finds. */
  async begin(): Promise<Post[]> {
    await this.#confirm(this.#deadline())
    this.generation = fenceOf(this.#database.machine)!.generation
    return this.#posts()
  }

  /** As a query outside a transaction. */
  async read(): Promise<Post[]> {
    const isFresh =
      this.#allowsStaleReads && performance.now() - this.#confirmedMs < this.#settings.staleMs
    if (!isFresh) await this.#confirm(this.#deadline())
    return this.#posts()
  }

  /** @param think runs between the lock and the commit. */
  async write(text: string, think = (): Promise<void> => Promise.resolve()): Promise<void> {
    try {
      const { lock } = await this.#writer.lock(this.#deadline())
      const checksum = lock.log.newestChecksum
      const draft: Draft = {
        changesSchema: !this.#hasTable(),
        adopt: (log, { connection }) => {
          if (log !== lock.log || log.newestChecksum !== checksum) return false
          connection.exec(createPosts)
          connection.run('INSERT INTO posts VALUES (NULL, ?, ?)', text, this.generation)
          return true
        },
      }
      await think()
      await this.#writer.commit(draft, this.#deadline())
    } catch (error) {
      this.#writer.release()
      throw error
    }
  }

  #deadline(): Deadline {
    return new Deadline(this.#settings.timeoutMs, neverClosed)
  }

  async #confirm(deadline: Deadline): Promise<void> {
    const startMs = performance.now()
    await this.#database.read(deadline)
    this.#confirmedMs = Math.max(this.#confirmedMs, startMs)
  }

  #hasTable(): boolean {
    return this.#select("SELECT 1 FROM sqlite_schema WHERE name = 'posts'").length > 0
  }

  #posts(): Post[] {
    return this.#hasTable() ? this.#select<Post>('SELECT * FROM posts ORDER BY id') : []
  }

  #select<Row>(sql: string): Row[] {
    const { disk } = this.#database.machine.state
    return disk.read((database) => (database as SqlDatabase).prepare<Row>(sql).all())
  }
}
