/** The client against scripted nodes. The `pages` and `remote` process tests run it against real ones. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { CaxtonClient, CaxtonError } from '../index.js'

type Step = (response: ServerResponse) => unknown

const answer =
  (status: number, body: object): Step =>
  (response) =>
    response.writeHead(status).end(JSON.stringify(body))
const reply = (content: unknown, performative = 'inform'): object => ({
  sender: 'a',
  performative,
  content,
})
const rows =
  (...lines: object[]): Step =>
  (response) =>
    response
      .writeHead(200, { 'content-type': 'application/x-ndjson' })
      .end(lines.map((line) => `${JSON.stringify(line)}\n`).join(''))

/** Two nodes that answer the requests to either with these steps. */
async function scripted(
  t: ExecutionContext,
  ...steps: Step[]
): Promise<{ client: CaxtonClient; seen: Record<string, unknown>[] }> {
  const seen: Record<string, unknown>[] = []
  const servers = [0, 1].map(async (node) => {
    const server = createServer((request, response) => {
      json(request).then(
        (body) => {
          seen.push({ node, authorization: request.headers.authorization, ...(body as object) })
          steps.shift()?.(response)
        },
        () => response.destroy(),
      )
    })
    t.teardown(() => server.close().closeAllConnections())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  return { client: new CaxtonClient({ servers: await Promise.all(servers), apiKey: 'key' }), seen }
}

test('a request is repeated at the next node under the same id', async (t) => {
  const { client, seen } = await scripted(
    t,
    (response) => response.destroy(),
    answer(503, { code: 'ERR_NO_LEADER', error: 'no majority' }),
    (response) => response.writeHead(502).end('<html>Bad Gateway'),
    answer(200, reply(7)),
  )

  t.is(await client.ask('a', 'hi', { key: 'x/y' }), 7)

  t.deepEqual(
    seen.map(({ node }) => node),
    [0, 1, 0, 1],
  )
  t.is(new Set(seen.map(({ message_id }) => message_id)).size, 1)
  t.like(seen[3], { receiver: 'a/x/y', content: 'hi', authorization: 'Bearer key' })
})

test('refusals and failed turns are thrown once, with their codes', async (t) => {
  const { client, seen } = await scripted(
    t,
    answer(404, { code: 'agent-not-found', error: 'there is no agent a', help: 'deploy it' }),
    answer(403, { error: { code: 'ERR_FORBIDDEN', message: 'not for observers' } }),
    answer(200, reply({ error: 'boom' }, 'failure')),
  )

  t.like(await t.throwsAsync(client.send('a', 1), { instanceOf: CaxtonError }), {
    code: 'agent-not-found',
    status: 404,
    help: 'deploy it',
  })
  await t.throwsAsync(client.ask('a', 1), { code: 'ERR_FORBIDDEN', message: 'not for observers' })
  await t.throwsAsync(client.ask('a', 1), { code: 'ERR_AGENT_FAILED', message: 'a failed: boom' })
  t.is(seen.length, 3)
  t.throws(() => new CaxtonClient({ servers: [] }), { code: 'ERR_CONFIG' })
})

test('the message after a queued one names it, so that it cannot overtake', async (t) => {
  const ids = { message_id: 'first', conversation_id: 'c' }
  const { client, seen } = await scripted(
    t,
    answer(202, { ...ids, queued: true }),
    answer(202, ids),
    answer(202, ids),
  )

  for (const content of [1, 2, 3]) await client.send('a', content, { conversationId: 'c' })

  t.deepEqual(
    seen.map(({ after }) => after),
    [undefined, 'first', undefined],
  )
})

test('a stream that breaks off is reset and continued at the next node', async (t) => {
  const { client } = await scripted(
    t,
    rows({ delta: 'Hel' }),
    rows({ delta: 'Hello' }, { reply: reply('Hello') }),
  )
  const events = []

  for await (const event of client.stream('a', 'hi')) events.push(event)

  t.deepEqual(events, [
    { type: 'delta', text: 'Hel' },
    { type: 'reset' },
    { type: 'delta', text: 'Hello' },
    { type: 'reply', content: 'Hello' },
  ])
})

test('a stream of an earlier release may hold line separators', async (t) => {
  const text = 'pasted\u2028text\u2029'
  const { client } = await scripted(t, rows({ delta: text }, { reply: reply(text) }))
  const events = []

  for await (const event of client.stream('a', 'hi')) events.push(event)

  t.deepEqual(events, [
    { type: 'delta', text },
    { type: 'reply', content: text },
  ])
})

test('a signal ends the wait, also in the middle of a stream', async (t) => {
  const { client } = await scripted(t, (response) =>
    response.writeHead(200, { 'content-type': 'application/x-ndjson' }).write('{"delta":"a"}\n'),
  )
  const stop = new AbortController()
  const events = client.stream('a', 'hi', { signal: stop.signal })

  await events.next()
  stop.abort(new Error('the user left'))

  await t.throwsAsync(events.next(), { message: 'the user left' })
})

test('a message whose attempts run out has its generated id in the error', async (t) => {
  const { client, seen } = await scripted(t, answer(503, { code: 'ERR_NO_LEADER', error: 'none' }))

  const sent = client.send('a', 'tea', { timeoutMs: 1 })

  const { details } = await t.throwsAsync(sent, { instanceOf: CaxtonError })
  t.deepEqual(details, { message_id: seen[0]?.['message_id'] })
})
