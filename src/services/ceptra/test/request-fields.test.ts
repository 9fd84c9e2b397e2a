import test from 'ava'
import { warningsHeader } from 'clustor/service'
import { fastify } from 'fastify'
import { routeFields } from '../http/request-fields.js'
import { routes } from '../http/routes.js'
import type { Services } from '../node/services.js'

test('every route warns of an unknown query parameter, and of a body that it ignores', async (t) => {
  const app = fastify({ exposeHeadRoutes: false })
  t.teardown(() => app.close())
  const found: string[] = []
  app.addHook('onRoute', (route) => {
    found.push(`${String(route.method)} ${route.url}`)
    route.handler = () => ({})
  })
  routes(() => ({}) as Services)(app)

  for (const route of found) {
    const [method, pattern] = route.split(' ') as ['GET' | 'POST', string]
    const { query = [], body } = routeFields[route] ?? {}
    const url = `${pattern.replaceAll(/:\w+/g, 'x')}?${query.map((name) => `${name}=1`).join('&')}`
    const warningsOf = async (request: object): Promise<string> =>
      String((await app.inject({ method, url, ...request })).headers[warningsHeader] ?? '')
    t.is(await warningsOf({}), '', route)
    t.regex(await warningsOf({ url: `${url}&oddity=1` }), /parameter \\"oddity/, route)
    if (method !== 'GET' && body === undefined)
      t.regex(await warningsOf({ payload: { oddity: 1 } }), /field \\"oddity/, route)
  }
  t.deepEqual(
    Object.keys(routeFields).filter((route) => !found.includes(route)),
    [],
  )
})
