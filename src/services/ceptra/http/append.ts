import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { appendShares } from '../cluster/appending.js'
import type { AppendAnswer, Share } from '../cluster/routing.js'
import { shareOut } from '../cluster/routing.js'
import { CeptraError } from '../errors.js'
import type { Services } from '../node/services.js'
import { recordsOf } from './append-body.js'
import { BundleFields } from './bundle-fields.js'
import { EventBatch } from './event-batch.js'
import { mappingOptionsOf } from './mapping-options.js'
import type { WithQuery } from './request.js'
import { eventRoute, wholeNumber } from './request.js'

/** POST /append: CloudEvents (one, a batch, or in the headers), or any JSON records. */
export function appendRoutes(app: FastifyInstance, services: () => Services): void {
  const fields = new BundleFields()
  app.post<WithQuery>('/append', eventRoute, async (request, reply) => {
    const options = request.query['raw'] === 'true' ? null : mappingOptionsOf(request)
    const batch = new EventBatch(request, options, await fields.of(services().partitions))
    await batch.addAll(recordsOf(request))
    return append(services(), batch, reply)
  })
}

async function append(services: Services, batch: EventBatch, reply: FastifyReply): Promise<object> {
  const { partitions, peers } = services
  const shares = await sharesOf(services, batch)
  const targets = shares.map(({ partition }) => partitions.get(partition))
  const routes = targets.map(({ view }) =>
    view.frozen?.routes.find((route) => !leadsHere(route, services, reply.request)),
  )
  // Shippers follow no redirect, and repeat a request only after a 5xx status.
  const { isShipped, isConverted } = batch
  if (!isShipped && routes[0] !== undefined && routes.every((route) => route === routes[0])) {
    return redirect(reply, routes[0], 'PERMANENT_EPOCH')
  }
  assertEpoch(services, reply.request)
  // Several partitions have no one leader that a sender could stay with, so their events are passed on.
  const only = partitions.names.length === 1 && !isConverted ? targets[0] : undefined
  if (only?.leads === false) return redirect(reply, peers.leaderUrlOf(only), 'TRANSIENT_REDIRECT')
  const answer = await writeBatch(services, { batch, shares }, reply.request)
  if (answer.accepted + answer.duplicates.length === 0) {
    reply.status(answer.refused.some(({ reason }) => reason === 'PERMANENT_EPOCH') ? 409 : 400)
  }
  return answer
}

/** Shares the events out, with a current view of each partition that seems frozen. */
export async function sharesOf({ partitions }: Services, { lines }: EventBatch): Promise<Share[]> {
  const shares = shareOut(lines, partitions.names.length)
  const targets = shares.map(({ partition }) => partitions.get(partition))
  // A follower may not have heard yet that a freeze has ended.
  await partitions.forReading(targets.filter(({ view }) => view.frozen !== null))
  return shares
}

/** @throws ERR_BUSY when a shipper's events meet a frozen partition, so that it keeps them. */
export async function writeBatch(
  services: Services,
  { batch, shares }: { batch: EventBatch; shares: readonly Share[] },
  { headers }: FastifyRequest,
): Promise<AppendAnswer> {
  const answer = await appendShares(services, shares, String(headers['idempotency-key'] ?? ''))
  const frozen = answer.refused.find(({ reason }) => reason === 'PERMANENT_EPOCH')
  if (batch.isShipped && frozen !== undefined) throw new CeptraError('ERR_BUSY', frozen.message)
  const refused = answer.refused.map((refusal) => ({
    ...refusal,
    message: batch.problems.get(refusal.offset) ?? refusal.message,
  }))
  return { ...answer, refused }
}

/** A cluster that is restored from a shipment inherits the freeze of the old one, whose route is its own address. */
function leadsHere(route: string, { node }: Services, { host }: FastifyRequest): boolean {
  const target = new URL(route)
  const urls = [`${target.protocol}//${host}`, ...Object.values(node.control.urls())]
  return urls.some((url) => URL.canParse(url) && new URL(url).origin === target.origin)
}

function redirect(reply: FastifyReply, server: string, reason: string): object {
  const { search } = new URL(reply.request.url, server)
  const location = new URL(`/append${search}`, server).href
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
