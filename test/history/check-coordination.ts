/** Checks transactions, watches and locks against each other. Every result names its version, so no search is needed: the watched changes
 *  give one serial order, and every other observation must agree with it and with real time. */
import { isDeepStrictEqual } from 'node:util'

import type { Transaction } from '../../src/client.js'

/** Lock holders write their token to the key that ends in this, on condition that they hold the lock. */
export const guardedName = '/guarded'

/** A write, or the state of a key; the value is null for a deleted or missing one. */
export interface Change {
  readonly key: string
  readonly version: number
  readonly value: string | null
}

export interface Transacted {
  /** Every value that it puts is a string, and unique to it. */
  readonly transaction: Transaction
  readonly outcome: 'ok' | 'fail' | 'unknown'
  readonly result: {
    readonly succeeded: boolean
    readonly version: number
    readonly reads: readonly Change[]
  } | null
  readonly callMs: number
  readonly returnMs: number
}

/** From getting the lock until its signal aborted. */
export interface Hold {
  readonly token: number
  readonly fromMs: number
  readonly untilMs: number
}

export interface Coordination {
  readonly transactions: readonly Transacted[]
  /** In the order in which they began. */
  readonly holds: readonly Hold[]
  /** Each from the first version to a last put, which no transaction made. */
  readonly watches: readonly (readonly Change[])[]
  /** Taken after that put. */
  readonly listing: { readonly version: number; readonly rows: readonly Change[] }
}

/** @returns the violations, as sentences. */
export function checkCoordination(recorded: Coordination): string[] {
  const [changes = []] = recorded.watches
  const past = new Past(changes)
  return [
    ...checkWatches(recorded, past),
    ...checkWrites(recorded.transactions, past),
    ...checkResults(recorded.transactions, past),
    ...checkRealTime(recorded.transactions),
    ...checkLocks(recorded.holds, changes),
  ]
}

/** The state at every version, according to a watch. */
class Past {
  readonly byVersion = new Map<number, Change[]>()
  readonly byKey = new Map<string, Change[]>()

  constructor(changes: readonly Change[]) {
    for (const change of changes) {
      this.byVersion.set(change.version, [...(this.byVersion.get(change.version) ?? []), change])
      if (!this.byKey.has(change.key)) this.byKey.set(change.key, [])
      this.byKey.get(change.key)!.push(change)
    }
  }

  before(version: number, key: string): Change {
    const last = this.byKey.get(key)?.findLast((change) => change.version < version)
    return last === undefined || last.value === null ? { key, version: 0, value: null } : last
  }

  /** Conditions on the key of a lock are not watched, and count as true. */
  allows({ if: conditions = [] }: Transaction, version: number): boolean {
    return conditions.every(
      (each) => !('version' in each) || this.before(version, each.key).version === each.version,
    )
  }

  /** What `then` changes when it runs at a version. */
  changesOf({ then = [] }: Transaction, version: number): Change[] {
    return then.flatMap((step): Change[] => {
      if ('put' in step) return [{ key: step.put, version, value: String(step.value) }]
      const deletes = 'delete' in step && this.before(version, step.delete).version > 0
      return deletes ? [{ key: step.delete, version, value: null }] : []
    })
  }
}

function* checkWatches({ watches, listing }: Coordination, past: Past): Generator<string> {
  const [changes = []] = watches
  if (!watches.every((other) => isDeepStrictEqual(other, changes))) yield 'the watches differ'
  for (const [at, { version }] of changes.entries()) {
    if (version < (changes[at - 1]?.version ?? 0)) yield `version ${version} came out of order`
  }
  const last = changes.at(-1)?.version ?? 0
  // A transaction whose caller gave up can still commit after the last put.
  if (listing.rows.some(({ version }) => version > last)) return
  const rows = [...past.byKey.keys()].sort().map((key) => past.before(Infinity, key))
  const present = rows.filter(({ version }) => version > 0)
  if (!isDeepStrictEqual(present, listing.rows)) yield 'the changes do not lead to the listing'
}

/** Each watched version is one whole transaction, which was allowed to run and ran once. */
function* checkWrites(transactions: readonly Transacted[], past: Past): Generator<string> {
  const writers = new Map<unknown, Transacted>()
  for (const each of transactions) {
    const [first] = each.transaction.then ?? []
    if (first !== undefined && 'put' in first) writers.set(first.value, each)
  }
  for (const [version, changes] of [...past.byVersion].slice(0, -1)) {
    const writer = writers.get(changes[0]!.value)
    writers.delete(changes[0]!.value)
    if (writer === undefined) yield `version ${version} is no transaction, or repeats one`
    else if (writer.outcome === 'fail' || writer.result?.succeeded === false) {
      yield `version ${version} is a transaction that was reported as failed`
    } else if (!past.allows(writer.transaction, version)) {
      yield `version ${version} ran although a condition was false`
    } else if (!isDeepStrictEqual(changes, past.changesOf(writer.transaction, version))) {
      yield `version ${version} is not its whole transaction`
    }
  }
}

function* checkResults(transactions: readonly Transacted[], past: Past): Generator<string> {
  for (const { transaction, result } of transactions) {
    if (result === null) continue
    const { succeeded, version, reads } = result
    const written = succeeded ? past.changesOf(transaction, version) : []
    if (!isDeepStrictEqual(past.byVersion.get(version) ?? [], written)) {
      yield `the watch does not show what transaction ${version} wrote`
    }
    const isGuarded = transaction.if?.some((condition) => 'exists' in condition) === true
    if (!succeeded && !isGuarded && past.allows(transaction, version)) {
      yield `transaction ${version} failed although its conditions held`
    }
    if (!reads.every((read) => isDeepStrictEqual(read, past.before(version, read.key)))) {
      yield `transaction ${version} read another state than that of its version`
    }
  }
}

function* checkRealTime(transactions: readonly Transacted[]): Generator<string> {
  const answered = transactions.flatMap((each) => (each.result ? { ...each, ...each.result } : []))
  let latestCallMs = -Infinity
  for (const { version, callMs, returnMs } of answered.sort((a, b) => a.version - b.version)) {
    if (returnMs < latestCallMs) yield `transaction ${version} ended before an earlier one began`
    latestCallMs = Math.max(latestCallMs, callMs)
  }
}

function* checkLocks(holds: readonly Hold[], changes: readonly Change[]): Generator<string> {
  for (const [at, { token, fromMs }] of holds.entries()) {
    const before = holds[at - 1]
    if (before === undefined) continue
    if (fromMs < before.untilMs) yield `${token} got the lock while ${before.token} held it`
    if (token <= before.token) yield `token ${token} came after ${before.token}`
  }
  const tokens = changes
    .filter(({ key }) => key.endsWith(guardedName))
    .map(({ value }) => Number(value))
  for (const [at, token] of tokens.entries()) {
    if (token < (tokens[at - 1] ?? 0)) yield `${token} wrote after a later holder`
  }
}
