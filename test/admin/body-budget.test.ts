import { EventEmitter, once } from 'node:events'
import { request } from 'node:http'
import type { Socket } from 'node:net'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { fastify } from 'fastify'
import { limitBodies } from '../../src/admin.js'
import { until } from '../../src/testing.js'

const MiB = 1024 * 1024
const bytes = Buffer.alloc(35 * MiB)

async function serve(t: ExecutionContext) {
  const app = fastify({ bodyLimit: 34 * MiB, forceCloseConnections: true })
  const handler = new EventEmitter()
  limitBodies(app)
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body))
  app.post<{ Body: Buffer }>('/', ({ body }) => String(body.length))
  app.post('/slow', () => {
    handler.emit('begun')
    return once(handler, 'end')
  })
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(() => app.close())
  return {
    handler,
    server: app.server,
    post: async (count: number) =>
      (await fetch(url, { method: 'POST', body: bytes.subarray(0, count) })).text(),
    /** Sends a chunked body, without its end. */
    begin: (count: number) => {
      const call = request(`${url}/slow`, { method: 'POST' }).on('error', () => undefined)
      call.write(bytes.subarray(0, count))
      return call
    },
  }
}

test('a body counts until its handler has ended, even without its client, and small ones pass meanwhile', async (t) => {
  const { handler, post, begin } = await serve(t)
  const call = begin(33 * MiB).end()
  await once(handler, 'begun')
  call.destroy()

  t.is(await post(100), '100')
  t.regex(await post(MiB), /ERR_BUSY/)
  handler.emit('end')
  t.is(await post(MiB), String(MiB))
})

test('a client that leaves in the middle of its body frees its share', async (t) => {
  const { server, post, begin } = await serve(t)
  const call = begin(31 * MiB)
  const [socket] = (await once(server, 'connection')) as [Socket]
  await until(() => socket.bytesRead > 31 * MiB)
  t.regex(await post(2 * MiB), /ERR_BUSY/)

  call.destroy()

  await t.notThrowsAsync(
    until(async () => (await post(2 * MiB)) === String(2 * MiB), { timeoutMs: 10_000 }),
  )
})

test('the limit of the route holds for a chunked body', async (t) => {
  const { begin } = await serve(t)

  t.like(await once(begin(34 * MiB + 1), 'response'), [{ statusCode: 413 }])
})
