import { validateHeaderValue } from 'node:http'
import test from 'ava'
import type { RouteFields } from '../../src/toolkit/request-fields.js'
import { objectWith, requestFieldHooks } from '../../src/toolkit/request-fields.js'

const route = {
  query: ['time_zone'],
  body: objectWith(['content'], { messages: { items: objectWith(['message_id']) } }),
}

function answer(
  fields: RouteFields,
  { query = {}, body }: { query?: object; body?: unknown },
): { header: string; payload: unknown } {
  const hooks = requestFieldHooks(() => fields)
  const request = { method: 'POST', routeOptions: { url: '/' }, query, body }
  const result = { header: '[]', payload: null as unknown }
  const raw = { setHeader: (_: string, value: string) => (result.header = value) }
  hooks.preHandler(request, { raw }, () => undefined)
  hooks.preSerialization(request, null, { warnings: ['own'] }, (_, payload) => {
    result.payload = payload
  })
  return result
}

test('an unknown field is named once, with its place and the likely spelling', (t) => {
  const messages = [{ messageId: 1 }, { messageId: 2 }]
  const expected = [
    'the query parameter "timezone" is unknown, and was ignored; did you mean time_zone?',
    'the field "messages[].messageId" is unknown, and was ignored; did you mean message_id?',
    'the field "constructor" is unknown, and was ignored; known are content, messages',
  ]

  const { header, payload } = answer(route, {
    query: { timezone: 'UTC' },
    body: { content: { any: 1 }, messages, constructor: 1 },
  })

  t.deepEqual(JSON.parse(header), expected)
  t.deepEqual(payload, { warnings: ['own', ...expected] })
})

test('the response of another protocol gets the header only', (t) => {
  const { header, payload } = answer({ isForeign: true }, { body: Buffer.from('{"odd":1}') })

  t.regex(header, /odd.*takes none/)
  t.deepEqual(payload, { warnings: ['own'] })
})

test('the header is short and valid, whatever the names are', (t) => {
  const names = ['a\r\nb: c', '\u001b[2J', '\ud800', '\u202e', '😀', '\u0085', '\0']

  for (const name of names) {
    const fields = Array.from({ length: 100 }, (_, at) => [`${at}${name.repeat(999)}`, 1] as const)
    const { header } = answer(route, { body: Object.fromEntries(fields) })

    t.notThrows(() => validateHeaderValue('name', header))
    t.regex(header, /^[ -~]{100,2500}$/)
  }
})
