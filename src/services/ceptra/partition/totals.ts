import type { Derived } from '../engine/outbox.js'
import type { PartitionService } from './partition-service.js'
import type { BundleStatus } from './queries.js'

/** Each version once, with the sums of its counts in all partitions and the oldest of its watermarks. */
export function totalsOf(bundles: readonly BundleStatus[]): BundleStatus[] {
  const versions = new Map(bundles.map((bundle) => [bundle.id, bundle]))
  return [...versions.values()].map(({ id, name, version, rules }) => {
    const parts = bundles.filter((each) => each.id === id)
    const sum = (key: 'lanes' | 'alerts' | 'late' | 'errors' | 'overflows'): number =>
      parts.reduce((total, part) => total + part[key], 0)
    const watermarks = parts.flatMap(({ watermark }) => watermark ?? [])
    return {
      ...{ id, name, version, rules, lanes: sum('lanes'), alerts: sum('alerts') },
      ...{ late: sum('late'), errors: sum('errors'), overflows: sum('overflows') },
      watermark: watermarks.length === 0 ? null : Math.min(...watermarks),
    }
  })
}

/** The newest derived events, oldest first. Partitions have no order among each other but that of the events' times. */
export async function latestEvents(
  partitions: readonly PartitionService[],
  limit: number,
): Promise<Derived[]> {
  const lists = await Promise.all(
    partitions.map((each) => each.ask('events', { after: null, limit })),
  )
  const events = lists.flat()
  if (lists.length > 1) events.sort((a, b) => Date.parse(a.event.time) - Date.parse(b.event.time))
  return events.slice(-limit)
}
