import { existsSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { forceNodeRecovery, inspectSurvivor } from 'clustor'
import { CratonError } from '../../core/errors.js'
import type { Config } from '../config/config.js'
import type { Logger } from '../telemetry/log.js'
import { engineDirectory } from './engine.js'
import { Members } from './members.js'
import { Peers } from './peers.js'
import type { NodeStatus } from './status.js'
import { partitionName } from '../../store/aside.js'
import { writeDurably } from '../../store/durable.js'

const askMs = 2000

/** The marker while the engine's partitions are forced, one after the other. Then it says when that was. */
const forcing = 'forcing'

const markerOf = ({ storage }: Config): string =>
  path.join(storage.data_dir, 'meta', 'force-recovered')

/** Lets this node go on alone after the majority is lost for good. The flag acts once, and again only after a start without it.
 *  @throws unavailable while a majority of the nodes answers. */
export async function recoverIfForced(
  config: Config,
  logger: Logger,
  { isForced }: { readonly isForced: boolean },
): Promise<void> {
  const marker = markerOf(config)
  const when = existsSync(marker) ? readFileSync(marker, 'utf8').trim() : null
  if (when === forcing) return force(config, logger)
  if (!isForced) {
    if (when !== null) rmSync(marker)
    return
  }
  if (when !== null) {
    logger.warn(
      { marker },
      `--force-recover acted ${when} and does nothing more; remove the flag, or the marker to recover again`,
    )
    return
  }
  await refuseWithQuorum(config)
  // A recovery that cannot begin must leave no marker, which would force a later start.
  const { locked } = await inspectSurvivor(path.join(engineDirectory(config), partitionName))
  if (locked) {
    throw new CratonError(
      'unavailable',
      `${config.storage.data_dir} is in use: stop its node first`,
    )
  }
  writeDurably(marker, forcing)
  return force(config, logger)
}

async function force(config: Config, logger: Logger): Promise<void> {
  const { epoch, index } = (await forceNodeRecovery(engineDirectory(config)))[partitionName] ?? {}
  writeDurably(markerOf(config), new Date().toISOString())
  logger.warn(
    { epoch, index },
    'Forced recovery complete; this node is the only voter. Start the others so that they join it',
  )
}

async function refuseWithQuorum(config: Config): Promise<void> {
  const members = new Members(config)
  const peers = new Peers(config)
  const answers = await Promise.all(
    members.others.map(async (member) => {
      try {
        const call = { method: 'GET', timeoutMs: askMs }
        const answer = await peers.call(member, '/status', call)
        return { id: member.id, leader: (JSON.parse(await answer.text()) as NodeStatus).leader }
      } catch {
        return null
      }
    }),
  )
  peers.close()
  const alive = answers.filter((answer) => answer !== null)
  const quorum = Math.floor(members.all.length / 2) + 1
  const hasLeader = alive.some(({ leader }) => leader !== 0)
  if (members.others.length === 0 || (alive.length < quorum && !hasLeader)) return
  const message = `nodes ${alive.map(({ id }) => id).join(' and ')} answer, so the cluster is not lost: start this node without --force-recover. If their logs are corrupt, stop them first`
  throw new CratonError('unavailable', message)
}
