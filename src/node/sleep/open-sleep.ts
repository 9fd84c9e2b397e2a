import type { Archive } from '../../snapshot/backup/archive.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerCallName, PeerCalls } from '../common/peer-calls.js'
import { BackupAudit } from './backup-audit.js'
import { Circumstances } from './circumstances.js'
import { IdlePartitions } from './idle-partitions.js'
import type { IdlePorts } from './idle-partitions.js'
import { Patrol } from './patrol.js'
import type { PatrolPorts } from './patrol.js'

interface SleepPorts extends IdlePorts, Omit<PatrolPorts, 'sleepers'> {
  readonly calls: PeerCalls
  readonly archive: Archive | null
}

/** These name a partition, and are answered as well without its replica. */
const passiveCalls: readonly unknown[] = ['machine-offer', 'end-override'] satisfies PeerCallName[]

/** Starts what the option `sleepAfterMs` needs. Without it, a node has no further task and answers nothing about sleep. */
export function openSleep(ports: SleepPorts): void {
  const { sleepers } = ports.host
  if (!sleepers.isEnabled || ports.machines === undefined) return
  ports.calls.surround(async (request, answer): Promise<ControlMap> => {
    const { call, partition } = request
    if (typeof partition !== 'string' || passiveCalls.includes(call)) return answer()
    using _awake = sleepers.pin(partition)
    await sleepers.wake(partition, 'work')
    return await answer()
  })
  const circumstances = new Circumstances(ports)
  new IdlePartitions(ports, circumstances).start()
  const patrol = new Patrol({ ...ports, sleepers }, circumstances)
  patrol.start()
  const { archive } = ports
  if (archive !== null) new BackupAudit({ ...ports, archive }, patrol).start()
}
