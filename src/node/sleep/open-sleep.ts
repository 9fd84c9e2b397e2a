import type { Archive } from '../../snapshot/backup/archive.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerCallName, PeerCalls } from '../common/peer-calls.js'
import { controlPartition } from '../control/control-plane.js'
import { BackupAudit } from './backup-audit.js'
import { Circumstances } from './circumstances.js'
import { replayedBytesMax } from './closing-steps.js'
import { Eviction } from './eviction.js'
import { IdlePartitions } from './idle-partitions.js'
import type { IdlePorts } from './idle-partitions.js'
import { OwedWork } from './owed-work.js'
import { WakeScheduler } from './wake-scheduler.js'
import type { WakeSchedulerPorts } from './wake-scheduler.js'
import { SleepChannel } from './sleep-messages.js'

export interface Sleep {
  readonly idle: Pick<IdlePartitions, 'keptAwakeBy'>
  readonly owed: OwedWork
}

interface SleepPorts extends IdlePorts, Omit<WakeSchedulerPorts, 'host'> {
  readonly calls: PeerCalls
  readonly archive: Archive | null
}

/** These name a partition, and are answered as well without its replica. */
const passiveCalls: readonly unknown[] = ['machine-offer', 'end-override'] satisfies PeerCallName[]

const controlLookMs = 1_000

/** Starts what the option `sleepAfterMs` needs. Without it, a node has no further task and answers nothing about sleep. */
export function openSleep(ports: SleepPorts): Sleep | null {
  const { sleepers } = ports.host
  if (!sleepers.isEnabled || ports.machines === undefined) return null
  ports.calls.surround(async (request, answer): Promise<ControlMap> => {
    const { call, partition } = request
    if (typeof partition !== 'string' || passiveCalls.includes(call)) return answer()
    using _awake = sleepers.pin(partition)
    await sleepers.wake(partition, 'work')
    return await answer()
  })
  const circumstances = new Circumstances(ports)
  const channel = new SleepChannel(ports)
  const wakeScheduler = new WakeScheduler(ports, circumstances)
  const idle = new IdlePartitions(ports, { circumstances, channel, wakeScheduler })
  const eviction = new Eviction(ports, { channel, idle, wakeScheduler })
  for (const part of [idle, wakeScheduler, eviction]) part.start()
  ports.tasks.every('take snapshots of _control', controlLookMs, () => snapshotControl(ports))
  const { archive } = ports
  if (archive !== null) new BackupAudit({ ...ports, archive }, wakeScheduler).start()
  return { idle, owed: new OwedWork(ports, eviction, wakeScheduler) }
}

/** A start opens no sleeper, so replaying their creations would be much of its work. */
async function snapshotControl({ host }: SleepPorts): Promise<void> {
  const control = host.get(controlPartition)
  const {
    logBytes = 0,
    bytes = 0,
    pausedFor = null,
    lastError = null,
  } = control?.status().snapshots ?? {}
  // After a failure, the replica's own schedule tries again.
  if (pausedFor !== null || lastError !== null) return
  if (logBytes > Math.max(replayedBytesMax, 2 * bytes)) await control?.snapshot()
}
