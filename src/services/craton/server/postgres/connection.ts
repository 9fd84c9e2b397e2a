import { CratonError } from '../../core/errors.js'
import { refuseUnreached } from '../../sql/eras.js'
import { fieldOf, only, snapshotLost } from '../../sql/frames.js'
import type { Era, TableWarning } from '../../sql/messages.js'
import type { Emit, Enclosure, Read } from '../../sql/reading.js'
import { aheadOf, runRead, settingsSql } from '../../sql/reading.js'
import type { ReadLimits, SqlConnection, Use } from '../tables/backend.js'
import type { Database } from '../tables/database.js'
import { cancelled, watchLimits } from '../tables/database.js'
import type { PostgresCluster } from './cluster.js'
import { isMissing, ServerHost } from './host.js'
import type { Wire } from './wire.js'
import { WireLost } from './wire.js'
import type { WirePool } from './wire-pool.js'

/** An open transaction on the server. */
interface Snapshot {
  readonly wire: Wire
  readonly pid: number
  readonly generation: string
  readonly position: number
  readonly warnings: readonly TableWarning[]
}

/** A statement that ignores its cancellation for so long loses its connection. */
const cancelMsMax = 5000
const adminShutdown = '57P01'
const backToSavepoint = 'ROLLBACK TO statement; RELEASE statement'

/** A client's way to the server, as its tenant's reader. It borrows a connection for each statement, and keeps it only for a snapshot
 *  or for cursors. */
export class ServerConnection implements SqlConnection {
  readonly #cluster: PostgresCluster
  readonly #pool: WirePool
  /** The schemas of the transaction's cursors, by their AS OF position. */
  readonly #eras = new Map<number | null, string>()
  #wire: Wire | null = null
  #pin: Snapshot | null = null
  /** As many as the session has, even if their connection was lost. */
  #cursorCount = 0
  #isClosed = false

  constructor(cluster: PostgresCluster, pool: WirePool) {
    this.#cluster = cluster
    this.#pool = pool
  }

  async read(
    use: Use,
    read: Read,
    limits: ReadLimits,
    emit: Emit,
  ): Promise<readonly TableWarning[]> {
    const answer = { hasFailed: false }
    try {
      const warnings = await this.#readOrRepeat(use, read, limits, (messages) => {
        answer.hasFailed ||= read.declares !== undefined && only('E', messages).length > 0
        return emit(messages)
      })
      if (read.declares !== undefined && !answer.hasFailed) this.#cursorCount += 1
      return warnings
    } finally {
      this.#release()
    }
  }

  async unpin(held: Pick<Read, 'settings' | 'asOf'>): Promise<void> {
    const era = this.#eras.get(held.asOf) ?? null
    this.#eras.clear()
    const pin = this.#pin
    this.#pin = null
    await pin?.wire.query(`${settingsSql(held, era)}; COMMIT`).catch(() => {
      pin.wire.close()
    })
    this.#release()
  }

  async closeCursor(name: string): Promise<void> {
    const close =
      this.#pin === null ? `CLOSE ${name}` : `SAVEPOINT statement; CLOSE ${name}; RELEASE statement`
    await this.#wire?.query(close).catch(async () => {
      if (this.#pin !== null) await this.#wire?.query(backToSavepoint).catch(() => undefined)
    })
    this.#cursorCount -= 1
    this.#release()
  }

  /** A connection that is still borrowed has a statement, a snapshot or cursors, so nobody else can use it. */
  close(): void {
    this.#isClosed = true
    this.#discard()
  }

  #release(): void {
    if (this.#isClosed) this.#discard()
    if (this.#wire === null || this.#pin !== null || this.#cursorCount > 0) return
    this.#pool.give(this.#wire)
    this.#wire = null
  }

  #discard(): void {
    this.#wire?.close()
    if (this.#wire !== null) this.#pool.give(this.#wire)
    this.#wire = null
  }

  async #readOrRepeat(
    use: Use,
    read: Read,
    limits: ReadLimits,
    emit: Emit,
  ): Promise<readonly TableWarning[]> {
    for (let isFirst = true; ; isFirst = false) {
      const sent = { isAny: false }
      try {
        return await this.#read(use, read, limits, (messages) => {
          sent.isAny = true
          return emit(messages)
        })
      } catch (error) {
        await this.#settle()
        if (!(error instanceof WireLost)) throw error
        if (this.#pin !== null) throw snapshotLost()
        // A migration or a swap of the database has ended the statement.
        if (error.sqlstate !== adminShutdown || sent.isAny || !isFirst)
          throw this.#cluster.unavailable(error)
      }
    }
  }

  async #read(
    use: Use,
    read: Read,
    limits: ReadLimits,
    emit: Emit,
  ): Promise<readonly TableWarning[]> {
    const { snapshot, era } = await this.#prepare(use, read, limits)
    if (limits.isPinned) this.#pin = snapshot
    if (read.asOf !== null && read.asOf > snapshot.position)
      throw aheadOf(read.asOf, snapshot.position)
    if (era !== null) refuseUnreached(read, era)
    if (era !== null && read.declares !== undefined) this.#eras.set(read.asOf, era.schema)
    // Taking a new lock makes a transaction notice a schema that was created after it began.
    const notice =
      era === null
        ? ''
        : `LOCK craton.seeds IN ACCESS SHARE MODE; SELECT '${era.schema}'::regnamespace;`
    const begin = notice + settingsSql(read, era?.schema ?? null)
    const enclosure: Enclosure =
      this.#pin === null
        ? { begin, commit: 'COMMIT', rollback: 'ROLLBACK' }
        : {
            begin: `SAVEPOINT statement; ${begin}`,
            commit: 'RELEASE statement',
            rollback: backToSavepoint,
          }
    await this.#run(
      snapshot,
      limits,
      (take) => runRead(snapshot.wire.exchange, read, enclosure, take),
      emit,
    )
    await this.#settle()
    return snapshot.warnings
  }

  async #prepare(
    use: Use,
    { asOf }: Read,
    limits: ReadLimits,
  ): Promise<{ snapshot: Snapshot; era: Era | null }> {
    const pin = this.#pin
    if (pin?.wire.isOpen === false) throw snapshotLost()
    if (pin !== null && asOf === null) return { snapshot: pin, era: null }
    return use(async (database) => {
      if (pin !== null && pin.generation !== database.host.generation) throw snapshotLost()
      if (limits.isAbandoned?.() === true) throw cancelled('its client has left')
      const wire = pin?.wire ?? (await this.#connect(database, limits))
      // Between two requests of the owner, the tables and `events` are at the same position.
      return database.inTurn(
        async (ask) => {
          const era = asOf === null ? null : await ask({ kind: 'era', position: asOf })
          return { era, snapshot: pin ?? (await begin(wire, database)) }
        },
        { relations: pin === null ? (limits.relations ?? null) : [] },
      )
    })
  }

  async #connect(database: Database, limits: ReadLimits): Promise<Wire> {
    const host = hostOf(database)
    const { reader } = host.logins
    if (this.#wire?.isOpen === true && this.#wire.database === reader.database) return this.#wire
    this.#discard()
    this.#wire = await this.#pool.take(database.tenant, reader, limits).catch((error: unknown) => {
      if (!isMissing(error)) throw this.#cluster.unavailable(error)
      host.lose(error)
      throw host.whyEnded()
    })
    return this.#wire
  }

  async #run(
    { wire, pid }: Snapshot,
    limits: ReadLimits,
    work: (emit: Emit) => Promise<void>,
    emit: Emit,
  ): Promise<void> {
    if (limits.signal?.aborted === true) throw cancelled('its client asked for that')
    const stop: { reason?: CratonError; sent?: Promise<unknown>; timer?: NodeJS.Timeout } = {}
    const cancel = (reason: CratonError): void => {
      stop.reason ??= reason
      stop.sent ??= this.#cluster.cancel(pid).catch(() => undefined)
      stop.timer ??= setTimeout(() => {
        wire.close()
      }, cancelMsMax)
    }
    const unwatch = watchLimits(limits, cancel)
    const poll = setInterval(() => {
      if (limits.isAbandoned?.() === true) cancel(cancelled('its client has left'))
    }, 1000)
    try {
      await work((messages) => {
        const isCancelled = only('E', messages).some((error) => fieldOf(error, 'C') === '57014')
        if (isCancelled && stop.reason !== undefined) throw stop.reason
        return emit(messages)
      })
    } catch (error) {
      if (error !== stop.reason) wire.close()
      throw stop.reason ?? error
    } finally {
      unwatch()
      clearInterval(poll)
      clearTimeout(stop.timer)
      // A late signal must not hit the next statement.
      await stop.sent
    }
  }

  /** Leaves the connection ready for the next statement, or closed. */
  async #settle(): Promise<void> {
    if (this.#pin === null && this.#wire?.status !== 'I')
      await this.#wire?.query('ROLLBACK').catch(() => undefined)
    if (this.#wire?.status !== (this.#pin === null ? 'I' : 'T')) this.#wire?.close()
  }
}

function hostOf({ host }: Database): ServerHost {
  if (host instanceof ServerHost) return host
  throw new CratonError('internal', 'the tables are not on a server')
}

/** The lock on `events` holds back a migration until the transaction ends. @throws DatabaseEnded unless the server has what it was sent. */
async function begin(wire: Wire, database: Database): Promise<Snapshot> {
  const host = hostOf(database)
  try {
    const [stored, pid] =
      await wire.query(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; LOCK events IN ACCESS SHARE MODE;
      SELECT stored, pg_backend_pid() FROM craton.progress`)
    if (Number(stored ?? NaN) !== host.stored) throw new Error('it has lost events')
    const { position, warnings } = database
    return { wire, pid: Number(pid), generation: host.generation, position, warnings }
  } catch (error) {
    wire.close()
    host.lose(error instanceof CratonError ? new Error(error.message) : error)
    throw host.whyEnded()
  }
}
