import { setTimeout } from 'node:timers/promises'
import { Logger } from '../telemetry/log.js'
import type { Services } from '../services.js'

/** Every write is a change, so this limits how often a status is made. It is much shorter than an election timeout. */
const pauseMs = 50

/** Logs who leads whenever that changes, for as long as the replica runs. */
export async function watchConsensus({ replica, members, config }: Services): Promise<void> {
  const logger = new Logger('craton_consensus', config.telemetry.log_level)
  let known = ''
  while (!replica.isClosed) {
    const { role, leader, term, commitIndex } = replica.status()
    const now = `${role} ${leader ?? ''} ${term}`
    if (now !== known) {
      known = now
      const fields = { node_id: members.self.id, view: term, commit_index: commitIndex }
      if (role === 'leader') logger.info(fields, 'Became leader')
      else if (leader === null) logger.warn(fields, 'No leader is known')
      else logger.info({ ...fields, leader: members.byName(leader)?.id ?? 0 }, 'Follows a leader')
    }
    await Promise.all([replica.changed(1000), setTimeout(pauseMs, undefined, { ref: false })])
  }
}
