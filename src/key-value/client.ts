import { checkedPosition, payloadBytes } from '../base/values.js'
import { keysOf, refuseUnknown, warnUnknown } from '../options/check.js'
import {
  checkQueryOptions,
  harmfulInProposals,
  proposalKeys,
} from '../transport/wire/call-options.js'
import type { ProposalOptions, QueryOptions } from '../transport/wire/call-options.js'
import { proposeDecoded } from '../transport/wire/decode-result.js'
import { checkedLeaseId, checkedTtl, hasCode, runCommand } from './calls.js'
import type { PartitionCalls } from './calls.js'
import {
  assertKey,
  decodeAnswer,
  decodeResultAt,
  encodeCommand,
  encodeQuery,
  lendPut,
} from './codec.js'
import type { KeyRange, KeyValueCommand, KeyValueResult, KeyValueRow } from './codec.js'
import { Election } from './election.js'
import type { LeaseName } from './extended-commands.js'
import { decodeLeaseInfo, encodeExtendedQuery } from './extended-queries.js'
import type { LeaseInfo } from './extended-queries.js'
import { Lease } from './lease.js'
import type { LeaseOptions } from './lease.js'
import { acquire, queuePrefix, tryAcquire } from './lock.js'
import type { Lock, LockOptions } from './lock.js'
import { checkDeleteOptions, checkPutOptions, checkRange } from './option-keys.js'
import type { PutOptions } from './option-keys.js'
import { list, scan, unexpected } from './scan.js'
import type { Listing, Scan, ScanOptions } from './scan.js'
import { putStep, transactionCommand } from './transaction.js'
import type { Expiry, Transaction, TransactionResult } from './transaction.js'
import { Watch } from './watch.js'
import type { WatchOptions } from './watch.js'

export type { PutOptions }

const scanKeys = keysOf<ScanOptions>({
  timeoutMs: 0,
  signal: 0,
  routingEpoch: 0,
  history: 0,
  consistency: 0,
  limit: 0,
  consistent: 0,
})
const noOptions = {}
const leaseKeys = keysOf<LeaseOptions>({ ttlMs: 0, keepAlive: 0, timeoutMs: 0, signal: 0 })

/** The calls under a client, for the thread of a node to serve. Not public. */
export let callsOf: (client: KeyValueClient) => PartitionCalls

/** The built-in key-value machine of one partition. Keys are at most 1 KiB of UTF-8, values at most 1 MiB; a longer one is
 *  ERR_TOO_LARGE. A string as value stands for its UTF-8 bytes. Otherwise errors are those of Client.propose and
 *  Client.query. */
export class KeyValueClient {
  readonly #calls: PartitionCalls

  static {
    callsOf = (client) => client.#calls
  }

  /** Wraps the calls of one partition; programs get an instance from `keyValue`. */
  constructor(calls: PartitionCalls) {
    this.#calls = calls
  }

  /** Sets a key. It expires only if this call gives it a TTL or a lease. */
  put(
    key: string,
    value: Uint8Array | string,
    options: PutOptions = noOptions,
  ): Promise<KeyValueResult> {
    try {
      if (options !== noOptions) checkPutOptions('put', options)
      if (expires(options)) return this.#putExpiring({ key, value }, null, options)
      const payload = lendPut(key, bytesOf(value))
      return proposeDecoded(this.#calls, payload, options, decodeResultAt)
    } catch (error) {
      return rejection(error)
    }
  }

  /** Removes a key; one that is not there is no error: previousVersion is 0 then. */
  delete(key: string, options: ProposalOptions = {}): Promise<KeyValueResult> {
    return this.#change(() => {
      checkDeleteOptions(options)
      return { kind: 'delete', key }
    }, options)
  }

  /** Sets a key, or removes it with null, if it has the expected version (0: if it is not there). The result's outcome
   *  says whether it had. */
  compareAndSet(
    key: string,
    expectedVersion: number,
    value: Uint8Array | string | null,
    options: PutOptions = {},
  ): Promise<KeyValueResult> {
    try {
      checkPutOptions('compareAndSet', options)
    } catch (error) {
      return rejection(error)
    }
    if (value !== null && expires(options)) {
      return this.#putExpiring({ key, value }, { expectedVersion }, options)
    }
    return this.#change(() => {
      const bytes = value === null ? null : bytesOf(value)
      return { kind: 'compare-and-set', key, expectedVersion, value: bytes }
    }, options)
  }

  /** A key with its value and version, or null. */
  get(key: string, options: QueryOptions = {}): Promise<KeyValueRow | null> {
    try {
      checkQueryOptions('get', options)
      return this.#calls.query(encodeQuery({ kind: 'get', key }), options).then(rowOf)
    } catch (error) {
      return rejection(error)
    }
  }

  /** The rows of a range in the order of their keys, fetched page by page. They show one moment, the scan's `version`, unless the
   *  leader changes meanwhile: see the option `consistent`. */
  scan(range: KeyRange = {}, options: ScanOptions = {}): Scan {
    checkRange('scan', range)
    checkQueryOptions('scan', options, scanKeys)
    return scan(this.#calls, range, options)
  }

  /** All rows of a range at one moment, in memory. It begins again if the leader changes meanwhile. */
  async list(
    range: KeyRange = {},
    options: Omit<ScanOptions, 'consistent'> = {},
  ): Promise<Listing> {
    checkRange('list', range)
    checkQueryOptions('list', options, scanKeys)
    return list(this.#calls, range, options)
  }

  /** How many keys a range holds. */
  async count(range: KeyRange = {}, options: QueryOptions = {}): Promise<number> {
    checkRange('count', range)
    checkQueryOptions('count', options)
    const request = encodeQuery({ kind: 'count', range })
    const answer = decodeAnswer(await this.#calls.query(request, options))
    if (answer.kind !== 'count') throw unexpected(answer)
    return answer.count
  }

  /** The changes of a key, or of a range such as `{ prefix }`. @throws ERR_INVALID_ARGUMENT; later as `Watch.next`. */
  watch(target: string | KeyRange, options: WatchOptions = {}): Watch {
    return new Watch(this.#calls, target, options)
  }

  /** Tests several keys, then puts, deletes or gets several, atomically.
   *  @throws (by rejection) ERR_LEASE_EXPIRED or ERR_TOO_LARGE with nothing changed; ERR_GATE_CLOSED until the cluster is upgraded. */
  async transaction(
    transaction: Transaction,
    options: ProposalOptions = {},
  ): Promise<TransactionResult> {
    warnUnknown('transaction', options, proposalKeys, harmfulInProposals)
    const command = transactionCommand(transaction)
    const { status, version, results } = await runCommand(this.#calls, command, options)
    return { succeeded: status === 'done', version, results }
  }

  /** Grants a lease for keys to share, and keeps it alive. @throws (by rejection) ERR_GATE_CLOSED until the cluster is upgraded. */
  async lease(options: LeaseOptions): Promise<Lease> {
    const ttlMs = checkedTtl((options as Partial<LeaseOptions> | undefined)?.ttlMs)
    refuseUnknown('lease', options, leaseKeys)
    return Lease.grant(this.#calls, { kind: 'grant', ttlMs }, options)
  }

  /** Starts the TTL of any lease again. @returns that TTL in milliseconds. @throws (by rejection) ERR_LEASE_EXPIRED */
  async renewLease(id: number, options: ProposalOptions = {}): Promise<number> {
    warnUnknown('renewLease', options, proposalKeys)
    const command = { kind: 'renew', lease: checkedLeaseId(id) } as const
    return (await runCommand(this.#calls, command, options)).detail
  }

  /** Ends any lease and deletes its keys. @returns false if there was no such lease. */
  async revokeLease(id: number, options: ProposalOptions = {}): Promise<boolean> {
    refuseUnknown('revokeLease', options, proposalKeys)
    try {
      await runCommand(this.#calls, { kind: 'revoke', lease: checkedLeaseId(id) }, options)
      return true
    } catch (error) {
      if (hasCode(error, 'ERR_LEASE_EXPIRED')) return false
      throw error
    }
  }

  /** A lease with its keys and remaining time, or null. */
  async leaseInfo(id: number, options: QueryOptions = {}): Promise<LeaseInfo | null> {
    checkQueryOptions('leaseInfo', options)
    return this.#describe(checkedLeaseId(id), options)
  }

  /** The TTL or lease of a key; null if it has neither, or does not exist. */
  async timeToLive(key: string, options: QueryOptions = {}): Promise<LeaseInfo | null> {
    checkQueryOptions('timeToLive', options)
    assertKey(key)
    return this.#describe(key, options)
  }

  /** Waits for a lock. Contenders get it in the order in which they asked; it is not reentrant.
   *  @throws (by rejection) ERR_TIMEOUT, ERR_ABORTED, ERR_HISTORY_CHANGED, ERR_GATE_CLOSED. */
  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return acquire(this.#calls, queuePrefix('_locks', name), options)
  }

  /** Takes a lock if it is free, and resolves with null if not. */
  async tryLock(name: string, options: LockOptions = {}): Promise<Lock | null> {
    return tryAcquire(this.#calls, queuePrefix('_locks', name), options)
  }

  /** An election among the processes that use this name. */
  election(name: string): Election {
    return new Election(this.#calls, name)
  }

  // Not an async function: a rejection would pass it as an exception, and under overload most writes are rejected.
  #change(command: () => KeyValueCommand, options: ProposalOptions): Promise<KeyValueResult> {
    try {
      return proposeDecoded(this.#calls, encodeCommand(command()), options, decodeResultAt)
    } catch (error) {
      return rejection(error)
    }
  }

  /** A put with a TTL or lease is a transaction of one step. */
  async #putExpiring(
    { key, value }: { readonly key: string; readonly value: Uint8Array | string },
    condition: { readonly expectedVersion: number } | null,
    options: PutOptions,
  ): Promise<KeyValueResult> {
    const success = [putStep(key, value, options)]
    const operand = condition && checkedPosition(condition.expectedVersion, 'expectedVersion')
    const comparisons = operand === null ? [] : [{ key, operator: '=', operand } as const]
    const command = { kind: 'transaction', comparisons, success, failure: [] } as const
    const { results, compared } = await runCommand(this.#calls, command, options)
    const [written] = results
    const [found = 0] = compared
    return written === undefined
      ? { outcome: 'version-differs', previousVersion: found, version: found }
      : { outcome: 'done', previousVersion: written.previousVersion, version: written.version }
  }

  async #describe(name: LeaseName, options: QueryOptions): Promise<LeaseInfo | null> {
    const request = encodeExtendedQuery({ kind: 'lease', name })
    return decodeLeaseInfo(await this.#calls.query(request, options))
  }
}

const expires = ({ ttlMs, lease }: Expiry): boolean => ttlMs !== undefined || lease !== undefined

const bytesOf = (value: Uint8Array | string): Uint8Array => payloadBytes(value, 'value')

const rejection = (error: unknown): Promise<never> =>
  Promise.reject(error instanceof Error ? error : new Error(String(error)))

function rowOf(bytes: Uint8Array): KeyValueRow | null {
  const answer = decodeAnswer(bytes)
  if (answer.kind !== 'get') throw unexpected(answer)
  return answer.row
}
