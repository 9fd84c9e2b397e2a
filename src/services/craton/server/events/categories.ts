/** Finds the records of a category: the streams whose names have a prefix. No file holds those names in the clear, so there is no index
 *  by prefix. A search reads the label of each record, until it has skipped so many that listing the tenant's streams is cheaper. */
import { setImmediate } from 'node:timers/promises'
import type { RecordLabel } from '../../core/record.js'
import type { StreamHead } from '../../core/state.js'
import { keys, keysBelow } from '../../core/state.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import { isDamage } from '../../store/damage.js'
import type { EventLog } from '../../store/event-log.js'
import { openRecord } from './records.js'
import type { StreamNames } from './stream-names.js'

export interface Category {
  readonly tenant: number
  readonly tenantKeys: TenantKeys
  readonly prefix: string
}

export interface CategorySources {
  readonly log: EventLog
  readonly names: StreamNames
  /** The label of each position; undefined if it cannot be read. */
  readonly labelsAt: (positions: readonly number[]) => Promise<(RecordLabel | undefined)[]>
}

/** The positions below `size` that may belong to a category. */
interface Listing {
  readonly size: number
  readonly positions: ReadonlySet<number>
}

/** Listing one stream costs about as much as so many labels. */
const labelsPerStream = 4
/** A category with more events is not listed: it fills a page after fewer labels. */
const listedMax = 10_000
/** Raft shares this thread. */
const streamsAtOnce = 500

/** Leaves out the positions of streams that are known to have another prefix. */
export async function* inCategory(
  sources: CategorySources,
  category: Category,
  groups: AsyncIterable<number[]>,
): AsyncGenerator<number[]> {
  const { log, names, labelsAt } = sources
  const streamCount = Number(log.state.get(keys.streamCount(category.tenant)) ?? 0)
  let skipsLeft = labelsPerStream * streamCount
  let listing: Listing | null = null
  for await (const group of groups) {
    if (skipsLeft < 0) {
      skipsLeft = Infinity
      listing = await listCategory(sources, category).catch((error: unknown) => {
        // With labels, a read fails only if it gets as far as the damage.
        if (isDamage(error)) return null
        throw error
      })
    }
    const { size = 0, positions: listed } = listing ?? {}
    const positions = group.filter((position) => position >= size || listed?.has(position))
    const labels = await labelsAt(positions)
    const kept = positions.filter((_, order) => {
      const label = labels[order]
      return label === undefined || names.mayMatch(label, category.prefix)
    })
    skipsLeft -= group.length - kept.length
    yield kept
  }
}

/** @returns null if the category has too many events. @throws log_damaged. */
async function listCategory(sources: CategorySources, category: Category): Promise<Listing | null> {
  const { log, names } = sources
  const { tenant, prefix } = category
  // A pass over the state shows at least what is durable now.
  const { size } = log.durable
  const heads = keysBelow(keys.head(tenant, '').slice(0, -1))
  const positions = new Set<number>()
  let count = 0
  for await (const batch of log.state.batches(heads)) {
    for (const [key, head] of batch) {
      if ((count += 1) % streamsAtOnce === 0) await setImmediate()
      const logged = { stream: key.slice(heads.from.length) }
      if (!names.mayMatch(logged, prefix)) continue
      const { version, position } = JSON.parse(head) as StreamHead
      if (names.get(logged) === undefined) learnName(sources, category, position)
      if (!names.mayMatch(logged, prefix)) continue
      if (positions.size + version > listedMax) return null
      for (let each = 1; each <= version; each += 1) {
        const found = log.state.get(keys.version(tenant, logged.stream, each))
        if (found === undefined) return null
        positions.add(Number(found))
      }
    }
  }
  log.requireReadable()
  return { size, positions }
}

/** Decrypts one record for the name of its stream. */
function learnName(
  { log, names }: CategorySources,
  { tenant, tenantKeys }: Category,
  position: number,
): void {
  const [record] = log.read(position, 1)
  const opened = record && openRecord(log.state, record, tenant, tenantKeys)
  if (opened) names.set({ stream: opened.pseudonym }, opened.event.subject)
}
