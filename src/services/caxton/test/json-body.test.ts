import test from 'ava'
import { fastify } from 'fastify'
import { parseJsonBodies } from '../api/json-body.js'

const app = fastify({ bodyLimit: 16 * 1024 * 1024 })
parseJsonBodies(app)
app.post('/', ({ body }) => ({ body }))
const post = (payload: string | Buffer) =>
  app.inject({ method: 'POST', url: '/', payload, headers: { 'content-type': 'application/json' } })

test('megabytes of brackets, and bytes that are not UTF-8, are refused before they are parsed', async (t) => {
  // Neither is valid JSON, so a refusal by the parser would have another message.
  t.regex((await post('['.repeat(14_000_000))).body, /nested more than 100 deep/)
  t.like(await post(`[${'{},'.repeat(5_000_000)}`), { statusCode: 413 })
  t.regex((await post(Buffer.from('"M\xfcller"', 'latin1'))).body, /not valid UTF-8/)
})

test('brackets in strings do not count, whatever escapes precede them', async (t) => {
  const body = ['\\', `"${'['.repeat(2_000)}`, '\\"', '{:'.repeat(600_000), 'ü']

  t.deepEqual((await post(JSON.stringify(body))).json(), { body })
  t.like(await post('{"a":'), { statusCode: 400 })
  t.like(await post('{"__proto__":{}}'), { statusCode: 400 })
})
