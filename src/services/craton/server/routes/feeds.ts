/** Events as they come: server-sent events. */
import type { ServerResponse } from 'node:http'
import type { FastifyReply } from 'fastify'
import { jsonLine } from 'clustor/service'
import { CratonError } from '../../core/errors.js'
import { keepAliveMs } from '../../core/keep-alive.js'
import { originHeader } from '../../core/origin.js'
import { toCratonError } from '../cluster/replica.js'
import { feedIdSuffix } from '../events/feed-ids.js'
import type { Subscription } from '../events/subscriptions.js'
import { isDamage } from '../../store/damage.js'
import type { EventQuery, Page } from '../events/reader.js'
import type { Services } from '../services.js'

const pageEvents = 100
/** A feed ends if its node has no leader at two checks in a row. An ordinary election is over sooner. */
const leaderCheckMs = 5_000

interface Feed {
  readonly response: ServerResponse
  readonly tenant: number
  readonly query: EventQuery
  readonly subscription: Subscription
  readonly idSuffix: string
}

/** Sends events until the client goes, the node loses its leader, or the tenant or the one stream that it follows is erased. */
export async function follow(
  services: Services,
  reply: FastifyReply,
  tenant: number,
  query: EventQuery,
): Promise<void> {
  const { dispatcher, reader, replica, tenants } = services
  const { origin } = replica
  const idSuffix = await feedIdSuffix(reader, origin)
  const subscription = dispatcher.subscribe(tenant, await tenants.keys(tenant), query)
  const response = reply.hijack().raw
  response.once('close', () => subscription.wake(0))
  const keepAlive = setInterval(() => {
    if (!response.writableEnded) response.write(':\n\n')
  }, keepAliveMs).unref()
  try {
    response.writeHead(200, {
      'content-type': 'text/event-stream',
      'cache-control': 'no-store',
      [originHeader]: origin,
    })
    response.write(': following\n\n')
    await sendEvents(services, { response, tenant, query, subscription, idSuffix })
  } catch (error) {
    endWith(response, toCratonError(error))
  } finally {
    clearInterval(keepAlive)
    dispatcher.unsubscribe(tenant, subscription)
  }
}

async function sendEvents(services: Services, feed: Feed): Promise<void> {
  const { reader } = services
  const { response, tenant, query, idSuffix } = feed
  let position = query.after
  while (!response.closed) {
    const page = await readPage(services, tenant, { ...query, after: position, limit: pageEvents })
    for (const event of page.events)
      response.write(`id: ${event.position}${idSuffix}\ndata: ${jsonLine(event)}\n\n`)
    const erased =
      query.stream === undefined ? null : await reader.erasedError(tenant, query.stream)
    if (erased !== null) throw erased
    if (response.writableNeedDrain) await drained(response)
    position = page.isLast ? Math.max(page.next, (await nextMatch(services, feed)) - 1) : page.next
  }
}

/** The events before a damaged record are sent before the feed ends with its error. */
async function readPage({ reader }: Services, tenant: number, query: EventQuery): Promise<Page> {
  try {
    return await reader.events(tenant, query)
  } catch (error) {
    const before = isDamage(error) ? Number(error.fields['position']) : NaN
    if (!(before > query.after + 1)) throw error
    const page = await reader.events(tenant, { ...query, before })
    return { ...page, isLast: false }
  }
}

/** @throws unavailable if the node has no leader, because others may then commit events that it never gets. */
async function nextMatch({ replica }: Services, { subscription }: Feed): Promise<number> {
  for (let leaderlessChecks = 0; leaderlessChecks < 2;) {
    const position = await subscription.next(leaderCheckMs)
    if (position !== null) return position
    leaderlessChecks = replica.leadership().leader === null ? leaderlessChecks + 1 : 0
  }
  throw new CratonError(
    'unavailable',
    'this node has no leader, so its feed may miss new events; resume it at another node',
  )
}

/** `CratonClient` takes every line that begins with `data: ` for an event. Without the optional space it can tell this one apart. */
function endWith(response: ServerResponse, { code, message, fields }: CratonError): void {
  response.end(`event: ${code}\ndata:${jsonLine({ ...fields, code, detail: message })}\n\n`)
}

/** A client that reads slowly is waited for, or gone. */
const drained = (response: ServerResponse): Promise<void> =>
  new Promise((resolve) => {
    const resume = (): void => {
      response.off('drain', resume).off('close', resume)
      resolve()
    }
    response.on('drain', resume).on('close', resume)
  })
