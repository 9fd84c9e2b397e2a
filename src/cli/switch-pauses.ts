import type { Client, UpgradeReport } from '../client.js'
import { formatSize } from './quantities.js'

/** About half the rate of three replicas that share two slow cores. */
const switchBytesPerSecond = 10 * 1024 * 1024
const shownMax = 5
const statusTimeoutMs = 2_000

/** Says for how long the writes of the largest databases will pause once the gate `page-log` is open. */
export async function describeSwitches(client: Client, report: UpgradeReport): Promise<string[]> {
  if (!report.closedGates.includes('page-log')) return []
  const databases: { readonly partition: string; readonly bytes: number }[] = []
  for (const { partition, machine } of await client.cluster.partitions()) {
    if (machine === null) continue
    const status = await client.status({ partition, timeoutMs: statusTimeoutMs }).catch(() => null)
    const log = status?.databaseLog
    if (log?.carries === 'statements') databases.push({ partition, bytes: log.fileBytes })
  }
  databases.sort((a, b) => b.bytes - a.bytes)
  const lines = databases.slice(0, shownMax).map(({ partition, bytes }) => {
    const seconds = Math.ceil(bytes / switchBytesPerSecond)
    return `after finalize, writes to ${partition} (${formatSize(bytes)}) pause once, for up to about ${seconds} s, while its log is switched to pages`
  })
  const otherCount = databases.length - lines.length
  return otherCount > 0 ? [...lines, `${otherCount} smaller databases pause for less`] : lines
}
