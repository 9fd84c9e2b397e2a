import type { FastifyRequest } from 'fastify'
import { CratonError } from '../../core/errors.js'
import { operations } from './operations.js'

/** Refuses a query parameter that the route would ignore, since its caller would take the response for a filtered one. Probes
 *  and other routes outside `/v1/` take any. @throws invalid_request. */
export function checkQuery({ method, routeOptions: { url = '' }, query }: FastifyRequest): void {
  if (!url.startsWith('/v1/')) return
  for (const [name, value] of Object.entries(query as object)) {
    const operation = operations[`${method === 'HEAD' ? 'GET' : method} ${url}`]
    const known = Object.keys(operation?.query ?? {})
    // Clients may set it for all their requests.
    if (name !== 'consistency' && !known.includes(name)) {
      const help = known.length === 0 ? 'this route takes none' : `use ${known.join(', ')}`
      throw new CratonError(
        'invalid_request',
        `unknown query parameter ${JSON.stringify(name)}; ${help}`,
      )
    }
    if (Array.isArray(value) && operation?.repeatable?.includes(name) !== true)
      throw new CratonError(
        'invalid_request',
        `the query parameter ${name} is given more than once`,
      )
  }
}
