import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { forceRecovery } from 'clustor'
import { CratonError } from '../../core/errors.js'
import type { Config } from '../config/config.js'
import type { Logger } from '../telemetry/log.js'
import { Members } from './members.js'
import { Peers } from './peers.js'
import type { NodeStatus } from './status.js'

const askMs = 2000

/** Lets this node go on alone after the majority is lost for good. It acts once, however often the server starts with the flag.
 *  @returns whether it acted.
 *  @throws unavailable while a majority of the nodes answers. */
export async function forceRecover(config: Config, logger: Logger): Promise<boolean> {
  const marker = path.join(config.storage.data_dir, 'meta', 'force-recovered')
  if (existsSync(marker)) {
    const when = readFileSync(marker, 'utf8').trim()
    logger.warn({ marker }, `--force-recover acted ${when} and does nothing more; remove the flag`)
    return false
  }
  await refuseWithQuorum(config)
  const { epoch, index } = await forceRecovery(path.join(config.storage.data_dir, 'wal', 'craton'))
  writeFileSync(marker, `${new Date().toISOString()}\n`)
  logger.warn({ epoch, index }, 'This node goes on alone; start the others to let them join it')
  return true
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
  const message = `nodes ${alive.map(({ id }) => id).join(' and ')} answer, so the cluster is not lost: start this node without --force-recover`
  throw new CratonError('unavailable', message)
}
