import path from 'node:path'
import test from 'ava'
import { fastify } from 'fastify'
import { freePorts } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { operations } from '../../server/api/operations.js'
import { Bench } from './harness.js'

interface Described {
  readonly responses: Readonly<
    Record<string, { readonly content: Readonly<Record<string, { readonly schema: object }>> }>
  >
}
interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Described>>>>
}

const calls = [
  ['POST', '/v1/tenants/{tenant}/events', { events: [{ subject: 'cart-7', type: 'Added' }] }],
  ['GET', '/v1/tenants/{tenant}/events'],
  ['GET', '/v1/tenants/{tenant}/receipts/0', undefined, '/v1/tenants/{tenant}/receipts/{position}'],
  ['GET', '/v1/tenants/{tenant}/cursors/c', undefined, '/v1/tenants/{tenant}/cursors/{name}'],
  [
    'POST',
    '/v1/tenants/{tenant}/migrations',
    {
      name: '001',
      sql: `CREATE TABLE t (id text PRIMARY KEY);
        CREATE RULE t AS ON INSERT TO events DO ALSO INSERT INTO t VALUES (NEW.id)`,
    },
  ],
  ['POST', '/v1/tenants/{tenant}/sql', { sql: 'SELECT count(*) FROM t' }],
  ['GET', '/v1/tenants/{tenant}/schema'],
  ['GET', '/v1/tenants/{tenant}/projections'],
  [
    'POST',
    '/v1/tenants/{tenant}/projections/t:rebuild',
    {},
    '/v1/tenants/{tenant}/projections/{name}:rebuild',
  ],
  ['POST', '/v1/tenants', { id: 2, name: 'shop' }],
  ['GET', '/v1/tenants'],
  ['GET', '/v1/log/checkpoint'],
  ['POST', '/v1/log/seal', {}],
  ['GET', '/v1/cluster'],
  ['GET', '/health'],
  ['GET', '/ready'],
] as const

test('/openapi.json has every route, and answers are as it says', async (t) => {
  const bench = await Bench.create(t)
  const [api = 0, cluster = 0, sql = 0] = await freePorts(3)
  const directory = path.join(bench.directory, 'c')
  await bench.start(
    ['--data-dir', directory, '--bind', `127.0.0.1:${api}`, '--log-level', 'error'],
    {
      CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
      CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${sql}`,
    },
  )
  const client = new CratonClient({ endpoints: [`http://127.0.0.1:${api}`] })
  t.teardown(() => {
    client.close()
  })
  const { paths } = await client.call<Document>('GET', '/openapi.json')
  const described = Object.values(paths).flatMap((path) => Object.keys(path))
  t.is(described.length, Object.keys(operations).length)

  for (const [method, url, body, pattern = url] of calls) {
    const answer = await client.request(method, url.replace('{tenant}', '1'), body)
    const { responses } = paths[pattern]?.[method.toLowerCase()] ?? { responses: {} }
    const content = Object.entries(responses[answer.status]?.content ?? {})
    const [type = 'none', { schema } = { schema: {} }] = content[0] ?? []
    t.true(answer.headers['content-type']?.startsWith(type), `${method} ${url}: ${type}`)
    const text = await answer.text()
    const value: unknown = type === 'application/json' ? JSON.parse(text) : text
    t.deepEqual(await complaints(schema, value), [], `${method} ${url}: ${text}`)
  }
})

/** What fastify's own validator has against a value. */
async function complaints(schema: object, value: unknown): Promise<unknown> {
  const app = fastify({ ajv: { customOptions: { coerceTypes: false, removeAdditional: false } } })
  app.get('/', (request) => {
    const validate = request.compileValidationSchema(schema)
    return validate(value) ? [] : (validate.errors ?? [])
  })
  const answer = await app.inject('/')
  return answer.json()
}
