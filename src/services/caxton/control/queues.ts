import type { Host } from '../host/host.js'
import { busyInstances } from '../state/instances.js'
import { nodeOf } from '../state/key-placement.js'

export interface QueueRow {
  readonly queue: string
  readonly depth: number
  /** Age of what waits longest, ms; null when nothing waits. */
  readonly oldest_ms: number | null
  readonly in_per_second: number | null
  readonly out_per_second: number | null
  readonly status: 'ok' | 'BACKLOG'
}

const backlogMin = 10_000
const agentsShown = 10

/** The queues of this node: the mailboxes of its agents, together and the longest ones, and what waits for a majority. */
export function ownQueues(host: Host): QueueRow[] {
  const here = [...host.machine.residents.values()]
    .flatMap(busyInstances)
    .filter(({ agent, key }) => nodeOf(agent, key) === host.id)
  const now = Date.now()
  const boxes = here.map(({ address, mailbox }) => {
    const oldest = mailbox[0]?.at
    return row(`agent ${address}`, mailbox.length, oldest === undefined ? null : now - oldest)
  })
  const depth = boxes.reduce((sum, box) => sum + box.depth, 0)
  const ages = boxes.flatMap(({ oldest_ms }) => oldest_ms ?? [])
  const inbound = {
    ...row('inbound', depth, ages.length === 0 ? null : Math.max(...ages)),
    in_per_second: Number(host.measures.received.perSecond().toFixed(1)),
    out_per_second: Number(host.measures.handled.perSecond().toFixed(1)),
  }
  const longest = boxes
    .filter((box) => box.depth > 0)
    .sort((left, right) => right.depth - left.depth)
    .slice(0, agentsShown)
  return [inbound, row('partition-outbox', host.outbox.waiting, null), ...longest]
}

/** The dead letters of the whole cluster; every node has them all. */
export const deadLetterRow = (host: Host): QueueRow =>
  row('dead-letter', host.machine.post.ledger.deadLetterCount, null)

/** How much of its share each app with dead letters uses. */
export function deadLetterFills({ machine }: Host): Record<string, number> {
  const { records } = machine.post
  return Object.fromEntries(
    records?.appsWithDeadLetters().map((app) => [app, records.deadLetterFill(app)]) ?? [],
  )
}

const row = (queue: string, depth: number, oldestMs: number | null): QueueRow => ({
  queue,
  depth,
  oldest_ms: oldestMs,
  in_per_second: null,
  out_per_second: null,
  status: depth > backlogMin ? 'BACKLOG' : 'ok',
})
