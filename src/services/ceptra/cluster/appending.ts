import type { EventsAnswer } from '../engine/partition.js'
import type { Partitions } from '../partition/partitions.js'
import { failingRulesOf } from '../partition/rule-log.js'
import type { Peers } from './peers.js'
import type { AppendAnswer, Share, ShareAnswer } from './routing.js'
import { entriesOf, joinAnswers } from './routing.js'

interface AppendPorts {
  readonly partitions: Partitions
  readonly peers: Peers
}

/** Writes events through the leaders of their partitions, in their order.
 *  @param key the idempotency key of the request; empty for none. */
export async function appendShares(
  ports: AppendPorts,
  shares: readonly Share[],
  key: string,
): Promise<AppendAnswer> {
  const written = shares.map(async (share) => {
    const answers: ShareAnswer[] = []
    for (const [number, part] of entriesOf(share).entries()) {
      answers.push(await write(ports, part, number === 0 || key === '' ? key : `${key}\0${number}`))
    }
    return answers
  })
  return joinAnswers((await Promise.all(written)).flat())
}

async function write(
  { partitions, peers }: AppendPorts,
  share: Share,
  key: string,
): Promise<ShareAnswer> {
  const partition = partitions.get(share.partition)
  if (partition.view.frozen === null) {
    const body = `${key}\n${share.lines.join('\n')}`
    const { index, answer } = await peers.propose<EventsAnswer>(partition, 'events', body)
    // The view is up to a second old, and a sender that hears of a failure asks /readyz next.
    const { uncounted = [] } = answer as Partial<EventsAnswer>
    const hasFailure = uncounted.some(({ reason }) => reason === 'rule_failed')
    const isNewFailure = hasFailure && failingRulesOf(partition.view).size === 0
    const isNewReuse =
      answer.duplicates.some(({ divergent }) => divergent) &&
      !partition.view.faults.some(({ kind }) => kind === 'reused_id')
    if (isNewFailure || isNewReuse) await partition.look()
    return { share, index, answer }
  }
  const message = `${partition.name} is frozen; \`ceptra thaw ${partition.name}\` ends that`
  const refused = share.lines.map((_, offset) => ({
    offset,
    reason: 'PERMANENT_EPOCH' as const,
    message,
  }))
  return {
    share,
    index: null,
    answer: {
      accepted: 0,
      duplicates: [],
      refused,
      late: [],
      uncounted: [],
      derived: [],
      fired: 0,
    },
  }
}
