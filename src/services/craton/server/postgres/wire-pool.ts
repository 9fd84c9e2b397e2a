import { CratonError } from '../../core/errors.js'
import { isSqlError } from '../../sql/database.js'
import { Signal } from '../../store/signal.js'
import type { Limits } from '../tables/database.js'
import { cancelled } from '../tables/database.js'
import type { Login, PostgresCluster } from './cluster.js'
import { Wire } from './wire.js'

/** The connections that one tenant has. */
interface Loan {
  readonly wires: Set<Wire>
  opening: number
  waiting: number
  /** When one was last given back. */
  returnedMs: number
}

/** The server's connections are divided into so many shares. A tenant has one at most, and all tenants together two. The third is for
 *  tenants that have no connection yet, and the fourth for writing the tables. */
const shareCount = 4
const tooManyConnections = '53300'
/** A connection that the server has ended is not given back. */
const lookMs = 250
const refusalShownMs = 60_000

/** Lends the connections of readers, for a statement or for as long as a session has a snapshot or a cursor. */
export class WirePool {
  readonly #cluster: PostgresCluster
  readonly #loans = new Map<number, Loan>()
  readonly #returned = new Signal()
  /** The oldest first. */
  #idle: Wire[] = []
  #refusedMs = -Infinity

  constructor(cluster: PostgresCluster) {
    this.#cluster = cluster
  }

  /** A sentence for each limit that holds statements up. */
  get limits(): string[] {
    const full = [...this.#loans]
      .filter(([, loan]) => loan.waiting > 0 || countOf(loan) >= this.#share)
      .map(([tenant, loan]) => this.#describe(tenant, loan))
    if (performance.now() - this.#refusedMs > refusalShownMs) return full
    return [
      ...full,
      'the PostgreSQL server has refused a connection, since its max_connections are in use',
    ]
  }

  /** Waits while the tenant has its share.
   *  @throws unavailable when none of its connections has come back for `runMsMax`; as `PostgresCluster.connect`. */
  async take(tenant: number, login: Login, limits: Limits): Promise<Wire> {
    const loan = this.#loans.get(tenant) ?? {
      wires: new Set(),
      opening: 0,
      waiting: 0,
      returnedMs: 0,
    }
    this.#loans.set(tenant, loan)
    const startMs = performance.now()
    try {
      while (!this.#hasRoom(loan)) await this.#wait(tenant, loan, { ...limits, startMs })
      loan.opening += 1
      const wire = await this.#open(login).finally(() => (loan.opening -= 1))
      loan.wires.add(wire)
      return wire
    } finally {
      this.#settle(tenant, loan)
    }
  }

  /** Takes back a connection, which is kept for the next statement if it is open and outside a transaction. */
  give(wire: Wire): void {
    for (const [tenant, loan] of this.#loans) {
      if (!loan.wires.delete(wire)) continue
      loan.returnedMs = performance.now()
      this.#settle(tenant, loan)
    }
    if (wire.isOpen && wire.status === 'I') this.#idle.push(wire)
    else wire.close()
    if (this.#idle.length > this.#share) this.#idle.shift()?.close()
  }

  get #share(): number {
    return Math.max(2, Math.floor(this.#cluster.connectionsMax / shareCount))
  }

  get #lentCount(): number {
    return [...this.#loans.values()].reduce((sum, loan) => sum + countOf(loan), 0)
  }

  #hasRoom(loan: Loan): boolean {
    const own = countOf(loan)
    return own < this.#share && this.#lentCount < this.#share * (own === 0 ? 3 : 2)
  }

  async #wait(
    tenant: number,
    loan: Loan,
    { startMs, runMsMax = Infinity, signal, isAbandoned }: Limits & { readonly startMs: number },
  ): Promise<void> {
    if (signal?.aborted === true) throw cancelled('its client asked for that')
    if (isAbandoned?.() === true) throw cancelled('its client has left')
    if (performance.now() - Math.max(startMs, loan.returnedMs) > runMsMax) {
      const message = `${this.#describe(tenant, loan)}; end open transactions and cursors, or raise max_connections`
      throw new CratonError('unavailable', message, { sqlstate: tooManyConnections })
    }
    loan.waiting += 1
    await this.#returned.next(lookMs)
    loan.waiting -= 1
  }

  async #open(login: Login): Promise<Wire> {
    const found = this.#idle.findLast((wire) => wire.isOpen && wire.database === login.database)
    this.#idle = this.#idle.filter((wire) => wire.isOpen && wire !== found)
    if (found !== undefined) return found
    if (this.#lentCount + this.#idle.length > this.#share * 2) this.#idle.shift()?.close()
    try {
      return new Wire(await this.#cluster.connect(login), login.database)
    } catch (error) {
      if (isSqlError(error) && error.code === tooManyConnections)
        this.#refusedMs = performance.now()
      throw error
    }
  }

  #settle(tenant: number, loan: Loan): void {
    if (loan.wires.size + loan.opening + loan.waiting === 0) this.#loans.delete(tenant)
    this.#returned.notify()
  }

  #describe(tenant: number, loan: Loan): string {
    const server = `of the ${this.#cluster.connectionsMax} that the PostgreSQL server's max_connections allows`
    return countOf(loan) >= this.#share
      ? `tenant ${tenant} uses its whole share of connections, ${this.#share} ${server}`
      : `tenant ${tenant} waits for a connection, since all tenants together use ${this.#lentCount} ${server}`
  }
}

const countOf = ({ wires, opening }: Loan): number =>
  opening + [...wires].filter(({ isOpen }) => isOpen).length
