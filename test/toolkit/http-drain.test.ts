import { once } from 'node:events'
import { createServer } from 'node:http'
import type { ServerResponse } from 'node:http'
import { connect } from 'node:net'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { HttpClient, HttpDrain } from '../../src/service.js'

const foreverMs = 3_600_000

/** A server whose requests the test answers. */
async function serve(t: ExecutionContext) {
  const drain = new HttpDrain()
  const client = new HttpClient()
  const server = createServer((_request, response) => {
    if (!drain.admit(response)) response.writeHead(503).end()
  })
  drain.watch(server)
  t.teardown(() => drain.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const begin = async () => {
    const received = client.request(`http://127.0.0.1:${port}`)
    const [, response] = (await once(server, 'request')) as [unknown, ServerResponse]
    return { received, response }
  }
  return { drain, server, port, begin }
}

test('a drain waits for a running request, and tells a new one to retry', async (t) => {
  const { drain, begin } = await serve(t)
  const running = await begin()

  const drained = drain.drain(foreverMs).then(() => running.response.writableEnded)
  const refused = await (await begin()).received
  running.response.end('done')

  t.true(await drained)
  t.like(refused, { status: 503, headers: { 'retry-after': '1', connection: 'close' } })
  t.like(await running.received, { status: 200, headers: { connection: 'close' } })
})

test('a drain disconnects a subscriber instead of waiting for it', async (t) => {
  const { drain, begin } = await serve(t)
  const { received, response } = await begin()
  response.setHeader('content-type', 'text/event-stream').flushHeaders()
  const ended = t.throwsAsync((await received).text(), { code: 'ECONNRESET' })

  await drain.drain(foreverMs)

  await ended
})

test('neither a request that never ends nor a silent connection keeps a server open', async (t) => {
  const { drain, server, port, begin } = await serve(t)
  const silent = once(connect(port, '127.0.0.1'), 'close')
  const stuck = t.throwsAsync((await begin()).received, { code: 'ECONNRESET' })

  await drain.drain(1)
  await drain.close()

  await Promise.all([silent, stuck])
  t.false(server.listening)
})
