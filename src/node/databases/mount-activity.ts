/** The node's side of native/sqlite/mount/statement_log.h: adds the statements of a mount to its database's table of calls, and finds
 *  out how much the application waits. */
import type { CallTable } from '../../apply/call-table.js'
import type { NativeMountSums } from '../../native/mount-drivers.js'
import type { MountNote } from './mount-site.js'

interface ActivityParts {
  readonly node: string
  readonly partition: string
  readonly staleMs: number
  readonly timeoutMs: number
  readonly hasLeader: () => boolean
}

/** The sums of the time between two collections. */
interface Sample extends NativeMountSums {
  readonly startMs: number
  readonly endMs: number
}

interface Waits {
  count: number
  readWaitMs: number
  writeWaitMs: number
  /** The part of both that comes from samples in which one call has stalled. */
  stalledMs: number
}

const windowMs = 10_000
/** Of the window. */
const blockedShareMin = 0.2
/** A call that waits this long has stalled: no round trip or commit of a healthy cluster explains it. */
const stallMsMin = 1_000

export class MountActivity {
  readonly #parts: ActivityParts
  #samples: Sample[] = []
  #collectedMs: number

  constructor(parts: ActivityParts, nowMs: number) {
    this.#parts = parts
    this.#collectedMs = nowMs
  }

  /** @param table is missing while the replica is not running. */
  add(sums: NativeMountSums, table: CallTable | undefined, nowMs: number): void {
    for (const statement of sums.statements) table?.addStatements(statement)
    const sample = { ...sums, startMs: this.#collectedMs, endMs: nowMs }
    this.#samples = [...this.#samples, sample].filter(({ endMs }) => nowMs - endMs < windowMs)
    this.#collectedMs = nowMs
  }

  note(): MountNote | null {
    const { node, partition } = this.#parts
    // A burst right after the start counts as if the whole window had passed.
    const spanMs = Math.max(windowMs, this.#collectedMs - (this.#samples[0]?.startMs ?? Infinity))
    const share = this.#samples.reduce((sum, { waitMs }) => sum + waitMs, 0) / spanMs
    const [worst] = share < blockedShareMin ? [] : this.#waitsByStatement()
    if (worst === undefined) return null
    const [name, waits] = worst
    const isReading = waits.readWaitMs > waits.writeWaitMs
    // A wait counts when it ends, and may have begun before the window.
    const percent = Math.round(100 * Math.min(1, share))
    const each = (waitMsOf(waits) / Math.max(1, waits.count)).toFixed(1)
    const cause = isReading ? 'linearizable reads' : 'the write lock and commits'
    // The call that waits for a leader is not among the sums yet.
    const hasStalled = waits.stalledMs > waitMsOf(waits) / 2 || !this.#parts.hasLeader()
    const usualRemedy = isReading ? this.#readRemedy() : writeRemedy
    return {
      code: 'mount-blocking',
      subject: partition,
      sentence: `The mount of ${partition} has blocked the application on ${node} for ${percent} % of the last ${Math.round(spanMs / 1_000)} s. This statement has waited longest, for ${cause}, at ${each} ms in each of ${waits.count} calls: ${name}`,
      help: hasStalled ? stallRemedy(node, isReading) : usualRemedy,
    }
  }

  /** The one that has waited longest comes first. */
  #waitsByStatement(): [string, Waits][] {
    const all = new Map<string, Waits>()
    // A short `timeoutMs` ends a stalled call early.
    const stallMs = Math.min(stallMsMin, this.#parts.timeoutMs / 2)
    for (const { name, ...sums } of this.#samples.flatMap(({ statements }) => statements)) {
      if (name === null) continue
      const waits = all.get(name) ?? { count: 0, readWaitMs: 0, writeWaitMs: 0, stalledMs: 0 }
      waits.count += sums.count
      waits.readWaitMs += sums.readWaitMs
      waits.writeWaitMs += sums.writeWaitMs
      if (Math.min(sums.longestMs, waitMsOf(sums)) >= stallMs) waits.stalledMs += waitMsOf(sums)
      all.set(name, waits)
    }
    return [...all]
      .filter(([, waits]) => waitMsOf(waits) > 0)
      .sort(([, left], [, right]) => waitMsOf(right) - waitMsOf(left))
  }

  #readRemedy(): string {
    const { partition, staleMs } = this.#parts
    const setting =
      staleMs === 0
        ? `set \`staleMs = 100\` under [mounts.${partition}]`
        : `raise \`staleMs\` under [mounts.${partition}], which is ${staleMs}`
    return `If reads may miss the last moments of other nodes' writes, ${setting}. Otherwise make fewer queries, for example with a join.`
  }
}

const waitMsOf = (waits: Pick<Waits, 'readWaitMs' | 'writeWaitMs'>): number =>
  waits.readWaitMs + waits.writeWaitMs

function stallRemedy(node: string, isReading: boolean): string {
  const other = isReading
    ? 'its replica was behind'
    : 'another transaction held the write lock, or the commit was large'
  return `Single calls have waited far longer than a round trip. That happens while ${node} is cut off from the leader or the majority is down, and also if ${other}. Solve the other problems that \`clustor why\` lists first; \`clustor why --since 1h\` adds those that have ended.`
}

const writeRemedy =
  'Put many writes into one transaction, which waits only at its beginning and at its commit, and keep the transactions of other writers short. To keep the event loop free, write in a worker thread or through `sqlClient` (docs/guide/sql-libraries.md).'
