/** What transactions and lease commands do to a store. Everything here is a replicated rule. */
import { leaseIdOf } from '../base/fencing.js'
import { assertNever } from '../base/invariant.js'
import { leaseKeysMax, ticketKey, transactionBytesMax } from './extended-commands.js'
import type {
  CommandOutcome,
  Comparison,
  DueLease,
  ExtendedCommand,
  LeaseName,
  OperationResult,
  Step,
  TransactionCommand,
} from './extended-commands.js'
import { leaseOverheadBytes } from './leases.js'
import { rowBytes } from './rows.js'
import type { Store } from './store.js'

/** Applies a command as the entry at `store.version`. The `version` of a grant's outcome is the id of its lease. */
export function runExtended(store: Store, command: ExtendedCommand, term: number): CommandOutcome {
  const { leases, version } = store
  switch (command.kind) {
    case 'transaction':
      return runTransaction(store, command)
    case 'renew':
    case 'revoke': {
      const lease = leases.records.get(command.lease)
      if (lease === undefined) return { status: 'no-lease', version, detail: command.lease }
      if (command.kind === 'renew') store.setLease(lease.name, lease.ttlMs, version)
      else endLease(store, lease.name)
      return { status: 'done', version, detail: lease.ttlMs }
    }
    case 'grant':
    case 'enqueue': {
      const lease = leaseIdOf(term, version)
      store.setLease(lease, command.ttlMs, version)
      if (command.kind === 'enqueue') {
        const key = ticketKey(command.prefix, lease)
        runStep(store, { kind: 'put', key, value: command.value, ttlMs: 0, lease })
      }
      return { status: 'done', version: lease }
    }
    case 'expire':
      expire(store, command.leases)
      break
    case 'checkpoint':
      if (command.previous === leases.checkpoints) leases.noteCheckpoints(command.previous + 1)
      break
    default:
      assertNever(command)
  }
  return { status: 'done', version }
}

/** By how much a command can grow the state. A full store still takes what frees memory, and renewals. */
export function growthBytes(store: Store, command: ExtendedCommand): number {
  if (command.kind === 'grant') return leaseOverheadBytes
  if (command.kind === 'enqueue') {
    return rowBytes(command.prefix, command.value) + 2 * leaseOverheadBytes
  }
  if (command.kind !== 'transaction') return 0
  const growthOf = (steps: readonly Step[]): number =>
    steps.reduce((bytes, step) => bytes + stepGrowthBytes(store, step), 0)
  return Math.max(growthOf(command.success), growthOf(command.failure))
}

function stepGrowthBytes({ rows, leases }: Store, step: Step): number {
  if (step.kind === 'get') return 0
  const { key } = step
  const heldBytes = rowBytes(key, rows.find(key))
  if (step.kind !== 'put') return -heldBytes
  const isLeased = leases.records.has(key) || leases.owners.has(key)
  const getsLease = !isLeased && step.ttlMs + step.lease > 0
  return rowBytes(key, step.value) - heldBytes + (getsLease ? leaseOverheadBytes : 0)
}

function runTransaction(store: Store, command: TransactionCommand): CommandOutcome {
  const { version } = store
  const compared = command.comparisons.map(({ key }) => store.rows.find(key)?.version ?? 0)
  const holds = command.comparisons.every((comparison) => evaluate(store, comparison))
  const steps = holds ? command.success : command.failure
  // Everything that can fail is checked before the first write.
  const refusal = leaseRefusal(store, steps)
  if (refusal !== null) return refusal
  if (readBytes(store, steps) > transactionBytesMax) return { status: 'too-large', version }
  const results = steps.map((step) => runStep(store, step))
  return { status: holds ? 'done' : 'compare-failed', version, compared, results }
}

function evaluate({ rows }: Store, { key, operator, operand }: Comparison): boolean {
  let order: number
  if (typeof operand === 'number') order = (rows.find(key)?.version ?? 0) - operand
  else {
    const row = rows.get(key)
    // A missing key has no value, so every comparison of its value fails.
    if (row === null) return false
    order = Buffer.compare(row.value, operand)
  }
  switch (operator) {
    case '=':
      return order === 0
    case '!=':
      return order !== 0
    case '<':
      return order < 0
    case '>':
      return order > 0
  }
}

function leaseRefusal({ leases, version }: Store, steps: readonly Step[]): CommandOutcome | null {
  const counts = new Map<number, number>()
  const count = (id: number, change: number): void => {
    counts.set(id, (counts.get(id) ?? leases.keyCount(id)) + change)
  }
  for (const step of steps) {
    const owner = step.kind === 'get' ? undefined : leases.owners.get(step.key)
    if (owner !== undefined) count(owner, -1)
    if (step.kind === 'put' && step.lease > 0) count(step.lease, 1)
  }
  for (const [id, keyCount] of counts) {
    if (!leases.records.has(id)) return { status: 'no-lease', version, detail: id }
    if (keyCount > leaseKeysMax) return { status: 'lease-full', version, detail: id }
  }
  return null
}

/** The bytes of the values that the gets will return; each sees the writes before it. */
function readBytes({ rows }: Store, steps: readonly Step[]): number {
  const written = new Map<string, number>()
  let bytes = 0
  for (const step of steps) {
    const { kind, key } = step
    if (kind === 'get') bytes += written.get(key) ?? rows.find(key)?.length ?? 0
    else written.set(key, step.kind === 'put' ? step.value.length : 0)
  }
  return bytes
}

function runStep(store: Store, step: Step): OperationResult {
  const { key } = step
  const previous = store.rows.find(key)
  const previousVersion = previous?.version ?? 0
  if (step.kind === 'put') {
    store.put(key, step.value, previous)
    if (step.lease > 0) store.attach(key, step.lease)
    if (step.ttlMs > 0) store.setLease(key, step.ttlMs, store.version)
    return { key, previousVersion, version: store.version, value: null }
  }
  if (step.kind === 'delete') {
    store.delete(key, previous)
    return { key, previousVersion, version: 0, value: null }
  }
  const value = store.rows.get(key)?.value ?? null
  return { key, previousVersion, version: previousVersion, value }
}

/** Ends the leases that were not renewed meanwhile, as far as one version has room for their keys. The leader proposes the rest again. */
function expire(store: Store, due: readonly DueLease[]): void {
  let keysLeft = leaseKeysMax
  for (const [name, renewed] of due) {
    if (store.leases.records.get(name)?.renewed !== renewed) continue
    keysLeft -= store.leases.keyCount(name)
    if (keysLeft < 0) return
    endLease(store, name)
  }
}

function endLease(store: Store, name: LeaseName): void {
  for (const key of store.leases.keysOf(name)) store.delete(key, store.rows.find(key))
  store.leases.delete(name)
}
