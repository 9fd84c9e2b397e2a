import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { Share, ShareAnswer } from '../cluster/routing.js'
import { joinAnswers, shareOut } from '../cluster/routing.js'
import type { EventsAnswer } from '../engine/partition.js'
import { CeptraError } from '../errors.js'
import type { Services } from '../node/services.js'
import { readEventLines } from './event-lines.js'
import { wholeNumber } from './request.js'

/** Most bytes of events in one request: it becomes one entry of each partition's log. */
const bodyLimit = 1024 * 1024

/** POST /append: events as CloudEvents (one, a batch, or in the headers), or as lines of JSON. */
export function appendRoutes(app: FastifyInstance, services: () => Services): void {
  app.post('/append', { bodyLimit, config: { role: 'client' } }, (request, reply) =>
    append(services(), request, reply),
  )
}

async function append(
  services: Services,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<object> {
  const { partitions, peers } = services
  const { lines, problems } = readEventLines(request)
  const shares = shareOut(lines, partitions.names.length)
  const targets = shares.map(({ partition }) => partitions.get(partition))
  // A follower may not have heard yet that a freeze has ended.
  await partitions.forReading(targets.filter(({ view }) => view.frozen !== null))
  const routes = targets.map(({ view }) => view.frozen?.routes[0])
  if (routes[0] !== undefined && routes.every((route) => route === routes[0])) {
    return redirect(reply, routes[0], 'PERMANENT_EPOCH')
  }
  assertEpoch(services, request)
  // Several partitions have no one leader that a sender could stay with, so their events are passed on.
  const only = partitions.names.length === 1 ? targets[0] : undefined
  if (only?.leads === false) return redirect(reply, peers.leaderUrlOf(only), 'TRANSIENT_REDIRECT')
  const key = String(request.headers['idempotency-key'] ?? '')
  const answer = joinAnswers(await Promise.all(shares.map((share) => write(services, share, key))))
  if (answer.accepted + answer.duplicates.length === 0) {
    reply.status(answer.refused.some(({ reason }) => reason === 'PERMANENT_EPOCH') ? 409 : 400)
  }
  const refused = answer.refused.map((refusal) => ({
    ...refusal,
    message: problems.get(refusal.offset) ?? refusal.message,
  }))
  return { ...answer, refused }
}

async function write(
  { partitions, peers }: Services,
  share: Share,
  key: string,
): Promise<ShareAnswer> {
  const partition = partitions.get(share.partition)
  if (partition.view.frozen === null) {
    return {
      share,
      ...(await peers.propose<EventsAnswer>(
        partition,
        'events',
        `${key}\n${share.lines.join('\n')}`,
      )),
    }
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

function redirect(reply: FastifyReply, server: string, reason: string): object {
  const location = new URL('/append', server).href
  reply.header('location', location).status(307)
  return { reason, message: `nothing was stored here: send the events to ${location} (curl: -L)` }
}

/** A sender that says by which `/routing` it goes is refused when there was a cutover, or a change of nodes, since. */
function assertEpoch({ node }: Services, { headers }: FastifyRequest): void {
  if (headers['routing-epoch'] === undefined) return
  const observed = wholeNumber('the header Routing-Epoch', headers['routing-epoch'])
  const expected = Math.max(...node.control.routing().map(({ routingEpoch }) => routingEpoch))
  if (observed >= expected) return
  throw new CeptraError(
    'ERR_ROUTING_EPOCH',
    `the routing epoch is ${expected}, not ${observed}: read /routing again`,
  )
}
