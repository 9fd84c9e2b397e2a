import type { Node } from 'clustor'
import { differences, portable } from '../engine/settings.js'
import { hasCode } from '../errors.js'
import type { SystemLog } from '../telemetry/system-log.js'
import type { Background } from '../waiting.js'
import type { PartitionService } from './partition-service.js'
import type { Partitions } from './partitions.js'
import { RuleLog } from './rule-log.js'
import { Ticker } from './ticker.js'

interface DutyPorts {
  readonly node: Node
  readonly partitions: Partitions
  readonly systemLog: SystemLog
}

/** What a node does for a partition by itself: staged versions read the log, and where it leads time goes on. */
export function startDuties(name: string, ports: DutyPorts, background: Background): void {
  const repeat = (
    kind: string,
    pauseMs: number,
    task: (partition: PartitionService) => Promise<void>,
  ): void => {
    background.repeat(kind, pauseMs, async () => {
      const partition = ports.partitions.find(name)
      if (partition !== undefined) await task(partition)
    })
  }
  const ticker = new Ticker()
  const ruleLog = new RuleLog(name, ports.systemLog)
  repeat('warmup', 100, (partition) => warmUp(partition, ports))
  repeat('settings', 1_000, (partition) => copySettings(partition, ports.partitions))
  repeat('duties', 1_000, async (partition) => {
    await partition.look()
    partition.rate.note(partition.view.taken, performance.now())
    ruleLog.note(partition.view, performance.now())
    await ticker.step(partition, performance.now())
  })
}

/** A setting that changes what the engine does must stand in the partition's own log. */
async function copySettings(partition: PartitionService, partitions: Partitions): Promise<void> {
  const differs = (): boolean =>
    differences(partition.view.settings.values, partitions.settings, 'Reconfigure').length > 0
  if (!partition.leads || !differs()) return
  // An old copy of `p0` would take a change back.
  await partitions.get('p0').catchUp()
  if (!differs()) return
  const { settings } = partitions
  const isResized = partition.view.settings.values.state_bytes_max !== settings.state_bytes_max
  const patch = isResized ? settings : portable(settings)
  await partition.propose('settings', JSON.stringify({ patch }))
}

/** A replica that was away when a version was defined may lack the entries that it begins with; the others have what it made of them. */
async function warmUp(partition: PartitionService, { node, systemLog }: DutyPorts): Promise<void> {
  try {
    await partition.warmUp()
  } catch (error) {
    if (!hasCode(error, 'ERR_INDEX_COMPACTED')) throw error
    await partition.look()
    const { firstIndex } = partition.status
    if (!partition.view.staged.some(({ live, next }) => !live && next < firstIndex)) return
    node.repairs.replace(partition.name)
    const message = `the log of ${partition.name} begins too late for a new version: this node takes a copy from the others`
    systemLog.tell('warmup', message)
  }
}
