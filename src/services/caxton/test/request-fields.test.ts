import test from 'ava'
import { warningsHeader } from 'clustor/service'
import { fastify } from 'fastify'
import { routeFields, warnOfUnknownFields } from '../api/request-fields.js'
import { apiRoutes } from '../api/routes.js'
import { createProgram } from '../cli/program.js'
import { CaxtonClient } from '../sdk/client.js'
import { OneNode } from './support/one-node.js'

const node = new OneNode()
test.before(() => node.open())
test.after.always(() => node.close())

test('every route warns of an unknown query parameter or field', async (t) => {
  const app = fastify({ exposeHeadRoutes: false })
  t.teardown(() => app.close())
  const found: string[] = []
  app.addHook('onRoute', (route) => {
    found.push(...[route.method].flat().map((method) => `${method} ${route.url}`))
    route.handler = () => ({})
  })
  await apiRoutes(node.host)(app)

  for (const route of found) {
    const [method, pattern] = route.split(' ') as ['GET' | 'POST', string]
    const url = pattern.replaceAll(/:\w+|\*/g, 'x')
    const warningsOf = async (request: object): Promise<string> =>
      String((await app.inject({ method, url, ...request })).headers[warningsHeader] ?? '')
    t.is(await warningsOf({}), '', route)
    t.regex(await warningsOf({ url: `${url}?oddity=1` }), /parameter \\"oddity/, route)
    if (method !== 'GET' && !/^\/(mcp|a2a|v1\/peer)\b/.test(url))
      t.regex(await warningsOf({ payload: { oddity: 1 } }), /field \\"oddity/, route)
  }
  t.deepEqual(
    Object.keys(routeFields).filter((route) => !found.includes(route)),
    [],
  )
})

test('a message with a misspelt field is accepted, and the response names the field', async (t) => {
  await node.deploy('misspelt', 'return 1')

  const answer = await node.http('/v1/messages', { receiver: 'misspelt', messageId: 'm' })

  t.like(answer, {
    http: 202,
    warnings: ['the field "messageId" is unknown, and was ignored; did you mean message_id?'],
  })
})

test('the client causes no warning', async (t) => {
  await node.deploy('waiting', `return content === 'wait' ? ctx.signal('go') : 1`)
  const client = new CaxtonClient({ servers: [`http://${node.host.listening}`] })
  const warnings: string[] = []
  const listener = ({ message }: Error): number => warnings.push(message)
  process.on('warning', listener)
  t.teardown(() => {
    process.off('warning', listener)
    client.close()
  })

  for (const key of ['a', 'b']) await client.send('waiting', 'wait', { key, messageId: 'm' })
  await client.signal('waiting/a@m', 'go', 7)
  await client.cancel('waiting/b@m', { force: true })

  t.is(await client.result('waiting/a@m'), 7)
  t.is(await client.ask('waiting', null), 1)
  t.deepEqual(
    warnings.filter((message) => message.includes('is unknown')),
    [],
  )
})

test('no command sends its common flags, or other unknown fields', async (t) => {
  const app = fastify()
  t.teardown(() => app.close())
  warnOfUnknownFields(app)
  const seen: unknown[] = []
  for (const route of Object.keys(routeFields)) {
    const [method = '', url = ''] = route.split(' ')
    app.route({
      method,
      url,
      handler: (_request, reply) => {
        seen.push(reply.raw.getHeader(warningsHeader) ?? 'none')
        return reply.status(409).send({ code: 'ERR_SEEN' })
      },
    })
  }
  const server = await app.listen({ host: '127.0.0.1', port: 0 })

  for (const line of [
    'agent suspend --priority low',
    'agent resume --priority low',
    'backup create --destination here --compress',
    'cluster verify --deep --node n',
    'cluster shed-load --percentage 5',
    'cluster rolling-restart --reason test',
    'cluster isolate --node n',
    'queue discard --conversation c',
    'queue replay --since 1h',
    'memory gc --aggressive',
    'circuit-breaker reset --gradual',
    'analyze messages --pattern x',
    'profile --agent a --output x',
  ]) {
    const words = [...line.split(' '), '--json', '--server', server]
    await t.throwsAsync(createProgram().parseAsync(words, { from: 'user' }), { code: 'ERR_SEEN' })
    t.deepEqual(seen.splice(0), ['none'], line)
  }
})
