/** How the commands report events that were accepted but not counted. */
import { faultySendersMax } from '../engine/sender-faults.js'
import type { PartitionView } from '../partition/queries.js'
import { counted, shown } from './describe.js'

type BundleView = PartitionView['bundles'][number]

const mebibytes = (bytes: number): string => `${(bytes / 1024 ** 2).toFixed(1)} MiB`

/** The lines of `status` below a bundle. */
export function describeUncounted(bundle: BundleView): string[] {
  const { name, uncounted, recent, mostlyLate } = bundle
  const counts = Object.entries(uncounted)
    .filter(([, count]) => count > 0)
    .map(([reason, count]) => `${count} ${reason}`)
  const remedy = `if its watermark is ahead of the feed, run \`ceptra reset-clock ${name}\``
  return [
    ...(counts.length > 0 ? [`events not counted: ${counts.join(', ')}`] : []),
    ...(mostlyLate && areMostSendersLate(bundle)
      ? [`${recent.late} of its last ${recent.events} events were late; ${remedy}`]
      : []),
  ]
}

/** Resetting the clock of a bundle does not help a single sender among many. */
function areMostSendersLate({ senders, faults }: Partial<BundleView>): boolean {
  if (faults === undefined || !senders) return true
  const lateCount = faults.filter(({ kind }) => kind === 'late').length
  return lateCount === faultySendersMax || lateCount > senders.known / 2
}

export function describeMemory({
  memory: { usedBytes, limitBytes, isFull },
}: PartitionView): string {
  const remedy = isFull ? '; new series and lanes are refused: raise state_bytes_max' : ''
  return `state: ${mebibytes(usedBytes)} of ${mebibytes(limitBytes)}${remedy}`
}

/** Sums up, for `load`, what bundles did not count: one sentence for each bundle and reason. */
export class UncountedTally {
  readonly #groups = new Map<string, { count: number; readonly example: string }>()

  add(item: { bundle: string; reason: string; message: string }, line: number): void {
    const key = `${item.bundle} (${item.reason})`
    const group = this.#groups.get(key) ?? {
      count: 0,
      example: `line ${line}: ${shown(item.message)}`,
    }
    group.count++
    this.#groups.set(key, group)
  }

  get sentences(): string[] {
    return [...this.#groups].map(
      ([key, { count, example }]) => `${counted(count, 'event')} not counted by ${key}; ${example}`,
    )
  }
}
