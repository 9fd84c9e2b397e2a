/** `clustor handover`. It only names the successor in the fence. The active application sees that and ends, and the other standbys wait. */
import { setTimeout as pause } from 'node:timers/promises'

import type { ApplicationStatus } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { changeFence } from '../../database/mount/change-fence.js'
import { Deadline } from '../../database/mount/deadline.js'
import { applicationOf } from '../../database/standby/fence.js'
import type { StandbyPorts } from './ports.js'

const lookMs = 50

/** Resolves when the application on a node is active.
 *  @throws (by rejection) ERR_TRANSFER_REFUSED unless it is active, or waits and is ready; ERR_TRANSFER_FAILED; ERR_TIMEOUT; as a write. */
export async function handOver(
  ports: StandbyPorts,
  to: string,
  timeoutMs: number,
): Promise<ApplicationStatus> {
  ports.assertGateOpen()
  const partition = databaseOn(ports, to)
  await ports.assertReadyOn(to).catch((cause: unknown) => {
    const message = `${to} could not take over now, so nothing was changed: ${messageOf(cause)}`
    throw new ClustorError('ERR_TRANSFER_REFUSED', message, { cause, fields: { node: to } })
  })
  const database = ports.database(partition)
  const deadline = new Deadline(timeoutMs, ports.closing)
  const isDone = ({ node, ended }: ApplicationStatus): boolean => node === to && ended === undefined
  const asked = await changeFence(database, deadline, (fence) =>
    fence === null || isDone(fence) ? null : { ...fence, successor: to },
  )
  while (!deadline.hasPassed) {
    const status = await database.query(deadline, applicationOf)
    // It announces that when it has fenced all its databases.
    if (status !== null && isDone(status) && ports.announcements.isActiveOn(to)) return status
    if (status !== null && !isDone(status) && status.generation !== asked?.generation) {
      const message = `${status.node} has taken over instead of ${to}; run clustor why`
      throw new ClustorError('ERR_TRANSFER_FAILED', message, { fields: { partition } })
    }
    await pause(lookMs)
  }
  const when = ports.closing.aborted ? `before ${ports.node} stopped` : `within ${timeoutMs} ms`
  const message = `${to} has not taken over ${when}; it may still do so, which clustor why shows`
  throw new ClustorError('ERR_TIMEOUT', message, { outcome: 'unknown', fields: { partition } })
}

function databaseOn({ announcements }: StandbyPorts, node: string): string {
  const all = announcements.recent()
  const [partition] = all.find((heard) => heard.node === node)?.databases[0] ?? []
  if (partition !== undefined) return partition
  const standbys = all.filter(({ role }) => role === 'standby').map((heard) => heard.node)
  const choice = standbys.length === 0 ? 'no node does' : `choose ${standbys.sort().join(' or ')}`
  const message = `${node} does not run an application that waits with standby = true; ${choice}`
  throw new ClustorError('ERR_TRANSFER_REFUSED', message, { fields: { node } })
}
