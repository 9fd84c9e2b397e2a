import path from 'node:path'
import type { Node, Survivor } from 'clustor'
import { inspectSurvivor } from 'clustor'
import { CeptraError } from '../errors.js'
import type { Partitions } from '../partition/partitions.js'

export const controlPartition = '_control'

/** Whether this node is connected with a majority of the voters of `_control`, itself included. */
export function reachesMajority(node: Node): boolean {
  const { replica, peers } = node.status()
  const voters = node.partition(controlPartition)?.status().voters ?? []
  const connected = peers.filter(({ state }) => state === 'connected').map((peer) => peer.replica)
  return voters.filter((id) => id === replica || connected.includes(id)).length > voters.length / 2
}

/** Forcing makes the other nodes give up their logs, so nothing may be acknowledged anywhere meanwhile. @throws ERR_RECOVERY_REFUSED */
export async function assertMayForce(node: Node, partitions: Partitions): Promise<void> {
  const open = partitions.all().filter(({ view }) => view.frozen === null)
  const reads = await Promise.allSettled(open.map((partition) => partition.catchUp(2_000)))
  if (reachesMajority(node)) {
    throw new CeptraError(
      'ERR_RECOVERY_REFUSED',
      'the control plane has a majority: nothing needs to be forced',
    )
  }
  const live = open.find((_, position) => reads[position]?.status === 'fulfilled')
  if (live === undefined) return
  const message = `${live.name} still takes events, which a forced recovery could lose: \`ceptra freeze ${live.name}\` comes first`
  throw new CeptraError('ERR_RECOVERY_REFUSED', message)
}

/** How far the logs of a node have come, that of `_control` last. */
export function inspectLogs(dataDir: string, partitions: readonly string[]): Promise<Survivor[]> {
  const names = [...partitions, controlPartition]
  return Promise.all(names.map((name) => inspectSurvivor(path.join(dataDir, name))))
}
