import type { FastifyInstance } from 'fastify'
import type { AlertExplanation } from '../client.js'
import { CeptraError } from '../errors.js'
import type { Services } from '../node/services.js'
import { stateOf } from '../node/state.js'
import { explainDerived, explainEvent, healthOfRule } from '../partition/explainer.js'
import type { PartitionService } from '../partition/partition-service.js'
import { latestEvents } from '../partition/totals.js'
import type { WithQuery } from './request.js'
import { observer, wholeNumber } from './request.js'

const limitMax = 1_000

/** Derived events, and why they are there. */
export function eventRoutes(app: FastifyInstance, services: () => Services): void {
  app.get<WithQuery>('/v1/events', observer, async ({ query }) => {
    const { partitions } = services()
    const { partition: name, after } = query
    const limit = Math.min(limitMax, Math.max(1, wholeNumber('limit', query['limit'] ?? 20)))
    const some = await partitions.forReading(
      name === undefined ? undefined : [partitions.get(name)],
    )
    if (after === undefined) return { events: await latestEvents(some, limit) }
    if (some.length > 1) {
      throw new CeptraError(
        'ERR_PAYLOAD_INVALID',
        'each partition numbers its events by itself: add partition=p0',
      )
    }
    return { events: await some[0]?.ask('events', { after: wholeNumber('after', after), limit }) }
  })

  app.get<{ Params: { id: string } }>('/v1/why/:id', observer, async ({ params }) =>
    explainAlert(await services().partitions.forReading(), params.id),
  )

  app.get<WithQuery>('/v1/why', observer, async ({ query: { rule, event } }) => {
    if (typeof rule !== 'string' || Array.isArray(event)) {
      throw new CeptraError('ERR_PAYLOAD_INVALID', 'say which: /v1/why?rule=NAME&event=ID')
    }
    const all = await services().partitions.forReading()
    const health = await healthOfRule(all, rule)
    return event === undefined ? { health } : { ...(await explainEvent(all, rule, event)), health }
  })

  app.get('/v1/late', observer, async () => {
    const all = await services().partitions.forReading()
    return (await Promise.all(all.map((partition) => partition.ask('late', null)))).flat()
  })

  app.get<WithQuery>('/v1/undelivered', observer, async ({ query }) => {
    const limit = Math.max(1, wholeNumber('limit', query['limit'] ?? 20))
    const all = await services().partitions.forReading()
    const lists = await Promise.all(all.map((partition) => partition.ask('undelivered', limit)))
    const list = lists.flat()
    const timeOf = ({ derived }: (typeof list)[number]): number => Date.parse(derived.event.time)
    return (lists.length > 1 ? list.sort((a, b) => timeOf(a) - timeOf(b)) : list).slice(-limit)
  })

  app.get('/v1/state', observer, () => stateOf(services()))
}

/** Says what became of an alert at its sinks, also when its evidence or the alert itself is gone. */
async function explainAlert(
  partitions: readonly PartitionService[],
  id: string,
): Promise<AlertExplanation> {
  const asked = partitions.map((partition) => partition.ask('deliveries', id))
  const deliveries = (await Promise.all(asked)).flat()
  try {
    return { ...(await explainDerived(partitions, id)), deliveries }
  } catch (cause) {
    if (!(cause instanceof CeptraError)) throw cause
    const dropped = partitions.reduce((sum, { view }) => sum + view.dropped, 0)
    const notes = deliveries.map(({ sink, state }) => `; sink ${sink}: ${state}`)
    if (cause.code === 'ERR_EVENT_UNKNOWN' && dropped > 0)
      notes.push(`; it may be among the ${dropped} alerts that were dropped before delivery`)
    throw new CeptraError(cause.code, cause.message + notes.join(''), { cause })
  }
}
