import { defaultSettings } from './settings.js'

/** Whatever is charged to a budget. */
interface Charged {
  readonly bytes: number
}

/** The memory that the bundles of a partition may use together. Charges follow fixed formulas, so every replica refuses the same
 *  series at the same event. */
export interface Budget {
  readonly limitBytes: number
  /** The accounts of all bundles that share it. */
  accounts(): readonly Charged[]
}

/** A budget for one bundle alone. */
export const ownBudget = (limitBytes = defaultSettings.state_bytes_max): Budget => ({
  limitBytes,
  accounts: () => [],
})

/** From this share of the budget on, nothing new is admitted: the rest is room for existing series to grow. */
export const admissionShare = 0.75
/** The share for events that wait for the watermark. */
const bufferShare = 0.25

/** Up to this share, windows keep old samples for backlogs. */
const spareShare = 0.25

/** One lane of a sequence may use this share of the room that everything else leaves for new series and lanes. */
const laneShare = 1 / 5
/** One lane of a sequence may always use this share of the budget. */
const laneShareMin = 1 / 256

export const isFull = (usedBytes: number, limitBytes: number): boolean =>
  usedBytes >= admissionShare * limitBytes

/** What each bundle may use whatever the others take. It is twice its room for waiting events, which count toward it. */
export const minimumShareOf = (limitBytes: number, bundleCount: number): number =>
  Math.floor((2 * bufferShare * limitBytes) / bundleCount)

/** What one bundle uses of a budget. */
export class Account implements Charged {
  readonly #budget: Budget
  readonly #hasMinimumShare: boolean
  bytes = 0
  #minimumBytes = 0
  #othersBytes = 0
  #limitBytes = Infinity
  bufferBytesMax = Infinity

  constructor(budget: Budget, { hasMinimumShare = false } = {}) {
    this.#hasMinimumShare = hasMinimumShare
    this.#budget = budget
  }

  /** Whether new series and lanes are refused. */
  get isFull(): boolean {
    return (
      isFull(this.bytes + this.#othersBytes, this.#limitBytes) &&
      isFull(this.bytes, this.#minimumBytes)
    )
  }

  /** Whether memory can be spent on samples that only a backlog would need. */
  get hasSpareRoom(): boolean {
    return this.bytes + this.#othersBytes < spareShare * this.#limitBytes
  }

  /** Whether existing series and lanes cannot grow either. */
  get isExhausted(): boolean {
    return this.bytes + this.#othersBytes >= this.#limitBytes && this.bytes >= this.#minimumBytes
  }

  /** What one lane of a sequence may use. The limit falls as the budget fills, so large lanes leave room for other rules.
   *  @param chargedBytes the lane's present charge. */
  laneBytesMax(chargedBytes: number): number {
    const roomBytes = Math.max(
      admissionShare * this.#limitBytes - this.#othersBytes,
      admissionShare * this.#minimumBytes,
    )
    const freeBytes = roomBytes - (this.bytes - chargedBytes)
    return Math.max(laneShare * freeBytes, laneShareMin * this.#limitBytes)
  }

  /** Says why something was refused, and what to do. */
  get refusal(): string {
    return `the partition's memory budget is used up (state_bytes_max is ${this.#limitBytes}); raise it, or use labels with fewer values`
  }

  /** Reads the budget again. Other bundles do not change while this one applies an entry. */
  refresh(): void {
    const others = this.#budget.accounts().filter((account) => account !== this)
    this.#limitBytes = this.#budget.limitBytes
    this.#othersBytes = others.reduce((total, { bytes }) => total + bytes, 0)
    if (this.#hasMinimumShare)
      this.#minimumBytes = minimumShareOf(this.#limitBytes, others.length + 1)
    this.bufferBytesMax = (bufferShare * this.#limitBytes) / (others.length + 1)
  }
}

/** The charge for a list of strings, at two bytes for a character. */
export function textBytes(texts: readonly string[]): number {
  let bytes = 0
  for (const text of texts) bytes += 32 + 2 * text.length
  return bytes
}
