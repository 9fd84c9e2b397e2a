import { requestFieldHooks } from 'clustor/service'
import type { FastifyInstance } from 'fastify'
import { operations } from './operations.js'

/** Warns of the fields that `operations` does not list. Below `/v1/`, `checkQuery` has refused unknown query parameters before. */
export function warnOfUnknownFields(app: FastifyInstance): void {
  const hooks = requestFieldHooks((route) => {
    const { query = {}, body } = operations[route] ?? {}
    return {
      query: [...new Set([...Object.keys(query), 'consistency'])],
      body,
      isForeign: route === 'GET /openapi.json',
    }
  })
  app.addHook('preHandler', hooks.preHandler)
  app.addHook('preSerialization', hooks.preSerialization)
}
