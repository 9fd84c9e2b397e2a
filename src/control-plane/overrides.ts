/** The override ledger of `_control`: run-time settings with an author, a reason and an expiry. Pure. */
import { readCount, readRecord, readWord } from './known-member.js'

/** Where an override applies. */
export interface OverrideScope {
  /** The run-time setting that is overridden, such as `snapshotBytesPerSecondMax`. */
  readonly name: string
  /** Null: on every node. */
  readonly node: string | null
  /** Null: to every partition. */
  readonly partition: string | null
}

/** What is asked for; `_control` adds the times. */
export interface NewOverride extends OverrideScope {
  /** The setting's value while the override lasts, already parsed and validated. */
  readonly value: string | number
  /** Who set it; for a remote call, the caller's identity. */
  readonly author: string
  /** Why it was set: one line of at most 500 characters. */
  readonly reason: string
  /** Present for one that ends when this run of its node's process does. */
  readonly process?: string
}

/** An entry of the ledger. */
export interface Override extends NewOverride {
  /** In ms since 1970, by the clock of the leader of `_control`. */
  readonly setMs: number
  /** Null: until it is cleared or its node restarts. */
  readonly untilMs: number | null
}

export type OverrideChange =
  /** Replaces the entry with the same scope. */
  | { readonly what: 'set'; readonly override: NewOverride; readonly forMs: number | null }
  | { readonly what: 'clear'; readonly scope: OverrideScope }
  /** Removes the entries that have ended by the leader's clock, so that they also end on a node whose clock is behind. */
  | { readonly what: 'expire' }

export const overridesMax = 10_000

export const isSameScope = (a: OverrideScope, b: OverrideScope): boolean =>
  a.name === b.name && a.node === b.node && a.partition === b.partition

export const hasExpired = ({ untilMs }: Override, nowMs: number): boolean =>
  untilMs !== null && untilMs <= nowMs

/** The ledger after a change. */
export function changeOverrides(
  ledger: readonly Override[],
  change: OverrideChange,
  atMs: number,
): readonly Override[] {
  const running = ledger.filter((each) => !hasExpired(each, atMs))
  if (change.what === 'expire') return running
  const scope = change.what === 'set' ? change.override : change.scope
  const others = running.filter((each) => !isSameScope(each, scope))
  if (change.what === 'clear') return others
  const untilMs = change.forMs === null ? null : atMs + change.forMs
  return [...others, { ...change.override, setMs: atMs, untilMs }]
}

/** The entry that decides a setting for a partition on a node: a partition's comes before a node's, and that before the cluster's. */
export function decidingOverride(
  ledger: readonly Override[],
  { name, node, partition }: OverrideScope,
): Override | undefined {
  const applies = (each: Override): boolean =>
    each.name === name &&
    [null, node].includes(each.node) &&
    [null, partition].includes(each.partition)
  const rank = (each: Override): number =>
    (each.partition === null ? 0 : 2) + (each.node === null ? 0 : 1)
  return ledger.filter(applies).sort((a, b) => rank(b) - rank(a))[0]
}

/** @throws ERR_PROTOCOL */
export function readOverrideChange(value: unknown): OverrideChange {
  const map = readRecord(value)
  if (map['what'] === 'expire') return { what: 'expire' }
  if (map['what'] === 'clear') return { what: 'clear', scope: readScope(readRecord(map['scope'])) }
  const given = readRecord(map['override'])
  const override = {
    ...readScope(given),
    value: typeof given['value'] === 'number' ? given['value'] : readWord(given, 'value'),
    author: readLongText(given, 'author'),
    reason: readLongText(given, 'reason'),
    ...(given['process'] !== undefined && { process: readWord(given, 'process') }),
  }
  const forMs = map['forMs'] === null ? null : readCount(map['forMs'], 'forMs')
  return { what: 'set', override, forMs }
}

const readScope = (map: Readonly<Record<string, unknown>>): OverrideScope => ({
  name: readWord(map, 'name'),
  node: map['node'] === null ? null : readWord(map, 'node'),
  partition: map['partition'] === null ? null : readWord(map, 'partition'),
})

/** Like `readWord`, without its limit on the length. */
function readLongText(map: Readonly<Record<string, unknown>>, key: string): string {
  const value = map[key]
  return typeof value === 'string' ? value : readWord(map, key)
}
