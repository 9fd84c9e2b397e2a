import type { FastifyInstance } from 'fastify'
import { CeptraError } from '../errors.js'
import type { Services } from '../node/services.js'
import { stateOf } from '../node/state.js'
import { explainDerived, explainEvent } from '../partition/explainer.js'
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
    explainDerived(await services().partitions.forReading(), params.id),
  )

  app.get<WithQuery>('/v1/why', observer, async ({ query: { rule, event } }) => {
    if (typeof rule !== 'string' || typeof event !== 'string') {
      throw new CeptraError('ERR_PAYLOAD_INVALID', 'say which: /v1/why?rule=NAME&event=ID')
    }
    return explainEvent(await services().partitions.forReading(), rule, event)
  })

  app.get('/v1/late', observer, async () => {
    const all = await services().partitions.forReading()
    return (await Promise.all(all.map((partition) => partition.ask('late', null)))).flat()
  })

  app.get('/v1/state', observer, () => stateOf(services()))
}
