import { ClustorError } from '../base/errors.js'
import { parseDuration } from '../config/units.js'
import { flatten, rankReasons } from '../telemetry/ranking.js'
import type { AdminRequest } from './http.js'
import { parameter, readRoute } from './route.js'
import type { Route } from './route.js'
import type { AdminSubject, PlainPartition } from './subject.js'

/** What the node and its partitions are doing. */
export function statusRoutes(subject: AdminSubject): readonly Route[] {
  const why = async (request: AdminRequest): Promise<object> => {
    const reasons = await subject.why.reasons(parameter(request, 'subject'))
    const { node: toldBy } = subject
    return { reasons: flatten(rankReasons(reasons.map((reason) => ({ ...reason, toldBy })))) }
  }
  return [
    readRoute('/v1/status', "This node's identity, addresses and peer connections.", () =>
      subject.status(),
    ),
    readRoute('/v1/partitions', 'A summary of each local partition.', () => ({
      partitions: subject.partitions().map(summaryOf),
    })),
    readRoute('/v1/partitions/:partition', 'The full status of one partition.', (request) =>
      partitionOf(subject, parameter(request, 'partition')),
    ),
    readRoute('/v1/why', "This node's current problems, with remedies.", why),
    readRoute('/why', 'The same as `/v1/why`.', why),
    readRoute(
      '/v1/why/:subject',
      'Current problems, filtered by partition, node or reason code.',
      why,
    ),
    readRoute(
      '/v1/incidents',
      'The incidents of all nodes; `?since=12h` sets the period, by default 24 hours.',
      (request) => subject.incidents(periodOf(request)),
    ),
  ]
}

function periodOf({ query }: AdminRequest): number {
  const { since = '24h' } = query as { readonly since?: unknown }
  const withinMs = typeof since === 'string' ? parseDuration(since) : null
  if (withinMs !== null) return withinMs
  throw new ClustorError('ERR_INVALID_ARGUMENT', 'since must be one duration, such as 30min or 12h')
}

/** Wakes it if it sleeps. @throws ERR_PARTITION_UNKNOWN */
export async function partitionOf(
  subject: AdminSubject,
  partition: string | undefined,
): Promise<PlainPartition> {
  if (partition !== undefined) await subject.wake(partition)
  const found = subject.partitions().find((status) => status.partition === partition)
  if (found !== undefined) return found
  throw new ClustorError('ERR_PARTITION_UNKNOWN', `this node holds no partition ${partition}`, {
    fields: { partition },
  })
}

const summaryOf = (status: PlainPartition): object => {
  const { partition, role, term, leader, commitIndex, appliedIndex, durableIndex } = status
  const { lastIndex, why } = status
  const indexes = { commitIndex, appliedIndex, durableIndex, lastIndex }
  return { partition, role, term, leader, ...indexes, why }
}
