import { ClustorError, isNoSpaceCode, messageOf } from '../../base/errors.js'
import { StorageFault } from '../../machine/storage/storage.js'
import { loadAddon } from '../../native/addon.js'
import { mountReplyFlags, mountResultCodes, mountSteps } from '../../native/mounts.js'
import type {
  MountFailure,
  MountRequestArguments,
  NativeMount,
  NativeMountRequest,
} from '../../native/mounts.js'
import { replaceFilesWithoutThreadPool } from '../../os/replace-file.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { OpenTransactions } from '../runtime/open-transactions.js'
import { Deadline } from './deadline.js'
import type { Draft } from './draft.js'
import type { MountedDatabase } from './mounted-database.js'
import { holderStatementsOf } from './statement-recorder.js'
import type { SubmittedWrite } from './submitted-write.js'
import { ThreadWriter } from './thread-writer.js'

export interface ServerSettings {
  /** Absolute, and without symbolic links. */
  readonly path: string
  readonly transactions: OpenTransactions
  readonly staleMs: number
  readonly timeoutMs: number
  readonly otherDrivers?: boolean
  /** Hears why a call of a connection has failed. */
  readonly onFailure: (message: string) => void
  /** Called for each request of a connection. */
  readonly onUse?: () => void
  /** Called before a connection hears that its commit has succeeded. */
  readonly onCommit?: () => void
  /** Wraps each wait of a thread for the write lock, and may reject early. */
  readonly watchLock?: (thread: number, locking: Promise<void>) => Promise<void>
  /** Hears of a file that the process has written to, and that is not mounted. */
  readonly onLocalWrite?: (path: string) => void
  /** Hears of a driver that the process has loaded, and that needs `otherDrivers`. */
  readonly onUnservedDriver?: (name: string) => void
}

/** The first transaction that changes a mount. */
export interface FirstCommit {
  readonly draft: Draft
  /** It holds the transaction's write lock. */
  readonly writer: Pick<ThreadWriter, 'commit' | 'release'>
  readonly deadline: Deadline
  /** Whether the draft was written on the newest pages of that log. */
  readonly isCurrent: (log: PageLog) => boolean
}

/** @returns `fenced` if it has stored one write of the engine directly on the draft's base, and `waited` if it has stored nothing
 *  in this database. After both, it is called again with the moved draft. */
export type FirstCommitter = (commit: FirstCommit) => Promise<SubmittedWrite | 'fenced' | 'waited'>

interface Request {
  readonly handle: NativeMountRequest
  readonly step: (typeof mountSteps)[number] | undefined
  readonly thread: number
  readonly deadline: Deadline
  readonly changesSchema: boolean
}

/** A deferred transaction may only read, so it waits no longer than this for another writer. */
const optionalLockMs = 2_000
const { hasLock, isConfirmed, hasEngineWrite, keepsLock, keepsLockForTransactions, followsFence } =
  mountReplyFlags

/** Answers the requests of the connections that other threads have opened on one path (native/sqlite/mount/mount.h). */
export class MountServer {
  readonly #native = loadAddon().mounts
  readonly #mount: NativeMount
  readonly #database: MountedDatabase
  readonly #settings: ServerSettings
  readonly #writers = new Map<number, ThreadWriter>()
  readonly #closing = new AbortController()
  #commitFirst: FirstCommitter | null = null
  #isUsed = false
  #waitingCount = 0

  /** @throws ERR_LOCKED if the path is mounted already. */
  constructor(database: MountedDatabase, settings: ServerSettings) {
    const { path, staleMs, timeoutMs, otherDrivers = false } = settings
    const mount = this.#native.open(
      path,
      staleMs,
      timeoutMs,
      (...request) => this.#receive(request),
      otherDrivers,
    )
    if (mount === null)
      throw new ClustorError('ERR_LOCKED', `${path} is mounted already; close that mount first`, {
        fields: { path },
      })
    if (otherDrivers) replaceFilesWithoutThreadPool()
    this.#mount = mount
    this.#database = database
    this.#settings = settings
  }

  /** Whether a connection waits for an answer. */
  get isWaitedFor(): boolean {
    return this.#waitingCount > 0
  }

  close(): void {
    this.#closing.abort()
    this.#native.close(this.#mount)
    for (const writer of this.#writers.values()) writer.release()
  }

  abandonTransactions(): void {
    for (const writer of this.#writers.values()) writer.abandon()
  }

  /** Lets the connections read for another `staleMs` without asking. Calls must not overlap. @throws as `MountedDatabase.read`. */
  async confirm(deadline: Deadline): Promise<void> {
    this.#native.beginConfirmation(this.#mount)
    const { store } = await this.#database.read(deadline)
    // The first read of a connection must still ask, which shows that the mount is used.
    if (this.#isUsed) this.#native.confirm(this.#mount, store)
  }

  /** Whether a thread holds the write lock, and has written under it. */
  isWriter(thread: number): boolean {
    const holdsLock = this.#writers.get(thread)?.holdsLock === true
    return holdsLock && this.#native.isWriter(this.#mount, thread)
  }

  endStaleReads(): void {
    this.#native.endStaleReads(this.#mount)
  }

  /** Hands each commit to a migrator, until one has succeeded. */
  interceptFirstCommit(commitFirst: FirstCommitter): void {
    this.#commitFirst = commitFirst
  }

  #receive([handle, number, thread, leftMs, changesSchema, report]: MountRequestArguments): void {
    const step = mountSteps[number]
    if (step === 'report') this.#settings.onFailure(report)
    else if (step === 'local-write') this.#settings.onLocalWrite?.(report)
    else if (step === 'unserved-driver') this.#settings.onUnservedDriver?.(report)
    else if (step === 'release') this.#writers.get(thread)?.release()
    else {
      this.#isUsed = true
      this.#settings.onUse?.()
      const request = {
        handle,
        step,
        thread,
        changesSchema,
        deadline: new Deadline(leftMs, this.#closing.signal),
      }
      this.#waitingCount += 1
      this.#serve(request).then(
        () => (this.#waitingCount -= 1),
        (error: unknown) => {
          this.#waitingCount -= 1
          this.#fail(request, error)
        },
      )
    }
  }

  #serve(request: Request): Promise<void> {
    const { step, deadline } = request
    if (step === 'read') return this.#read(request)
    if (step === 'commit') return this.#commit(request)
    if (step !== 'lock-if-free') {
      const locking = this.#lock(request)
      return this.#settings.watchLock?.(request.thread, locking) ?? locking
    }
    return this.#lock({ ...request, deadline: deadline.shortenedTo(optionalLockMs) }).catch(() => {
      this.#writers.get(request.thread)?.release()
      return this.#read(request)
    })
  }

  async #read({ handle, deadline }: Request): Promise<void> {
    const { store } = await this.#database.read(deadline)
    this.#native.reply(this.#mount, handle, isConfirmed, store)
  }

  async #lock({ handle, step, thread, deadline }: Request): Promise<void> {
    const writer = this.#writerOf(thread)
    for (const other of this.#writers.values()) if (other !== writer) other.yieldIdleLock()
    const { lock, wasKept } = await writer.lock(deadline)
    // The statement's own commit usually confirms what it has read.
    const confirmsLater = wasKept && step === 'lock-for-statement'
    const { store } = wasKept && !confirmsLater ? await this.#database.read(deadline) : lock.log
    const flags = confirmsLater ? hasLock : hasLock | isConfirmed
    if (!this.#native.reply(this.#mount, handle, flags, store)) writer.release()
  }

  async #commit({ handle, thread, deadline, changesSchema }: Request): Promise<void> {
    const draft: Draft = { changesSchema, adopt: ({ store }) => this.#native.adopt(handle, store) }
    const writer = this.#writerOf(thread)
    const isCurrent = ({ store }: PageLog): boolean => this.#native.mayAdopt(handle, store)
    const write = await (this.#commitFirst?.({ draft, writer, deadline, isCurrent }) ??
      writer.commit(draft, deadline))
    if (write === 'fenced' || write === 'waited') {
      const { store } = await this.#database.read(deadline)
      const flags = followsFence | (write === 'fenced' ? hasEngineWrite : 0)
      this.#native.reply(this.#mount, handle, flags, store)
      return
    }
    this.#commitFirst = null
    this.#settings.onCommit?.()
    // A replica that has applied the commit has every write that was acknowledged before it.
    const store = write.isApplied ? write.log.store : null
    let flags = (write.hasEngineWrite ? hasEngineWrite : 0) | (store === null ? 0 : isConfirmed)
    if (store !== null && writer.hasKeptLock)
      flags |= keepsLock | (this.#database.isClaimed ? keepsLockForTransactions : 0)
    this.#native.reply(this.#mount, handle, flags, store)
  }

  #fail({ handle, step, thread }: Request, error: unknown): void {
    const { code, message } = failureOf(error, step)
    if (step !== 'read') this.#writers.get(thread)?.release()
    this.#native.fail(this.#mount, handle, code, message)
    if (!this.#closing.signal.aborted) this.#settings.onFailure(message)
  }

  #writerOf(thread: number): ThreadWriter {
    const writer: ThreadWriter =
      this.#writers.get(thread) ??
      new ThreadWriter({
        database: this.#database,
        transactions: this.#settings.transactions,
        client: `a connection to ${this.#settings.path}`,
        statementsOf: () => holderStatementsOf(this.#settings.path),
        isWriting: () => this.#native.isWriter(this.#mount, thread),
        recallLock: () => this.#native.recallLock(this.#mount, thread),
        // A request that was given up may end after the thread has got another writer.
        onIdle: () => this.#writers.get(thread) === writer && this.#writers.delete(thread),
      })
    this.#writers.set(thread, writer)
    return writer
  }
}

/** Each message begins with SQLite's own for that code where programs look for it. */
function failureOf(error: unknown, step: Request['step']): MountFailure {
  const cause = messageOf(error)
  const code = error instanceof ClustorError ? error.code : null
  const failure = (name: keyof typeof mountResultCodes, message: string): MountFailure => ({
    code: mountResultCodes[name],
    message,
  })
  if (code === 'ERR_PROPOSAL_LOST' && step === 'commit')
    return failure(
      'SQLITE_IOERR_FSYNC',
      `${cause}; the next successful read shows whether it was stored`,
    )
  if (isNoSpaceCode(code) || (error instanceof StorageFault && error.kind === 'full'))
    return failure('SQLITE_FULL', `database or disk is full: ${cause}`)
  if (code === 'ERR_FORBIDDEN')
    return failure('SQLITE_AUTH', `not authorized: ${cause}; nothing was stored`)
  if (code === 'ERR_FROZEN' || code === 'ERR_DEPOSED')
    return failure('SQLITE_READONLY', `attempt to write a readonly database: ${cause}`)
  if (code === 'ERR_ABORTED' || step === 'commit')
    return failure(
      'SQLITE_BUSY',
      `database is locked: ${cause}; nothing was stored, so run it again`,
    )
  return failure(
    'SQLITE_PROTOCOL',
    `the replicated database was not available within timeoutMs: ${cause}; run clustor why`,
  )
}
