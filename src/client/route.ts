import { Backoff } from '../base/backoff.js'
import type { ClustorError } from '../base/errors.js'
import { isAddress } from '../transport/sockets.js'
import type { Timer } from '../base/timers.js'
import type { ClientContext } from './context.js'
import type { ConnectionUser, NodeConnection } from './node-connection.js'
import type { NodePool } from './node-pool.js'

/** Longest pause between two looks for the leader: an election takes 150 to 300 ms, and what is added here is downtime. */
const seekMsMax = 50

/** Who uses a route. */
export interface RouteUser {
  /** Requests can be sent, or sent again. */
  routeReady(): void
  /** An attempt failed; `failures` in a row by then. */
  routeFailed?(error: ClustorError, failures: number): void
}

/** The way to the node that should be asked: the leader of a partition, or any node. Looks for another one when a request
 *  shows that this was the wrong one: the one that the refusal names, else the next endpoint. */
export class Route implements ConnectionUser {
  /** Whether the partition had too few voters to replace a busy leader, when a handle for it was made. */
  hasNoFailover = false
  readonly #pool: NodePool
  readonly #endpoints: () => readonly string[]
  readonly #context: ClientContext
  readonly #backoff: Backoff
  readonly #users = new Set<RouteUser>()
  #connection: NodeConnection | null = null
  #retry: Timer | null = null
  #position: number
  /** The addresses that refusals have named in a row. A hint may be outdated, and then they can form a circle. */
  #hints: string[] = []
  /** The address that failed last: old leaders are named for as long as an election takes. */
  #failedAddress = ''
  #lastError: ClustorError | null = null
  #failures = 0
  #closed = false

  /** @param endpoints at least one; they may change between two calls. */
  constructor(pool: NodePool, endpoints: () => readonly string[], context: ClientContext) {
    this.#pool = pool
    this.#endpoints = endpoints
    this.#context = context
    const { retryMsMin, retryMsMax } = context.options
    const msMax = Math.min(retryMsMax, seekMsMax)
    this.#backoff = new Backoff({ msMin: retryMsMin, msMax }, context.random)
    // Clients that start together do not all ask the same node first.
    this.#position = context.random.nextUint32() % endpoints().length
  }

  /** Why the last attempt failed; null when none has since the last answer. A stopped replica says more than the refusals of the
   *  others, which only lack a leader, so its error stays. */
  get lastError(): ClustorError | null {
    return this.#lastError
  }

  /** Why a request has no answer, given its own last error. */
  explain(own: ClustorError | null): ClustorError | null {
    return this.#lastError?.code === 'ERR_APPLY_FAULT' ? this.#lastError : (own ?? this.#lastError)
  }

  /** Whether another node than this one might answer. */
  hasAlternativeTo({ address }: NodeConnection): boolean {
    return !this.hasNoFailover && this.#endpoints().some((each) => each !== address)
  }

  addUser(user: RouteUser): void {
    this.#users.add(user)
  }

  removeUser(user: RouteUser): void {
    this.#users.delete(user)
  }

  /** The connection to use now, or null: then routeReady follows. It never calls a user, who would send its request twice. */
  get connection(): NodeConnection | null {
    if (this.#connection === null && this.#retry === null && !this.#closed) this.#connectNext()
    return this.#connection?.ready === true ? this.#connection : null
  }

  /** An answer came: the route is right. */
  confirm(): void {
    if (this.#lastError === null) return
    this.#backoff.reset()
    this.#hints = []
    this.#failedAddress = ''
    this.#lastError = null
    this.#failures = 0
  }

  /** A request over a connection showed that another node should be asked. Later reports about the same one have no effect. */
  leave(connection: NodeConnection, error: ClustorError): void {
    if (this.#closed || connection !== this.#connection) return
    this.#connection = null
    connection.removeUser(this)
    this.#noteFailure(connection, error)
    const hint = this.#context.ofNode?.endpointNamedBy(error) ?? hintOf(error)
    if (
      hint !== null &&
      ![connection.address, this.#failedAddress, ...this.#hints].includes(hint)
    ) {
      this.#follow(hint)
    } else {
      this.#retryNext(connection, error)
    }
  }

  connectionReady(): void {
    for (const user of [...this.#users]) user.routeReady()
  }

  connectionEnded(connection: NodeConnection, error: ClustorError): void {
    if (connection !== this.#connection) return
    if (!connection.wasReady) {
      this.leave(connection, error)
      return
    }
    // No request was under way, or its failure had left the route: the next one connects again, and until then nobody needs to.
    this.#connection = null
    connection.removeUser(this)
    for (const user of [...this.#users]) user.routeReady()
  }

  close(): void {
    this.#closed = true
    this.#retry?.cancel()
    this.#connection?.removeUser(this)
    this.#connection = null
  }

  #noteFailure(connection: NodeConnection, error: ClustorError): void {
    if (this.#lastError?.code !== 'ERR_APPLY_FAULT') this.#lastError = error
    this.#failures += 1
    if (connection.ended) this.#failedAddress = connection.address
    else if (this.#failures % (2 * this.#endpoints().length) === 0) this.#failedAddress = ''
    for (const user of [...this.#users]) user.routeFailed?.(error, this.#failures)
  }

  #follow(hint: string): void {
    const pauseMs = this.#hints.length > 0 ? this.#backoff.next() : 0
    this.#hints.push(hint)
    this.#later(pauseMs, hint)
  }

  #retryNext(connection: NodeConnection, error: ClustorError): void {
    this.#hints = []
    const fresh = this.#failures === 1 && this.#endpoints().length > 1
    const address = this.#nextEndpoint(connection.address)
    this.#later(fresh && error.code !== 'ERR_NOT_LEADER' ? 0 : this.#backoff.next(), address)
  }

  #nextEndpoint(except: string): string {
    const endpoints = this.#endpoints()
    for (let tries = 0; tries < endpoints.length; tries++) {
      this.#position = (this.#position + 1) % endpoints.length
      if (endpoints[this.#position] !== except) break
    }
    return endpoints[this.#position] ?? except
  }

  #later(pauseMs: number, address: string): void {
    this.#retry?.cancel()
    this.#retry = this.#context.timers.after(pauseMs, () => {
      this.#retry = null
      if (this.#connect(address).ready) this.connectionReady()
    })
  }

  #connectNext(): void {
    const endpoints = this.#endpoints()
    this.#connect(endpoints[this.#position % endpoints.length] ?? '')
  }

  #connect(address: string): NodeConnection {
    const connection = this.#pool.get(address)
    this.#connection = connection
    connection.addUser(this)
    return connection
  }
}

/** The client address of the leader, if a refusal names one. */
function hintOf({ fields }: ClustorError): string | null {
  const hint = fields['leaderHint']
  return typeof hint === 'string' && isAddress(hint) ? hint : null
}
