import { once } from 'node:events'
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { HttpClient } from '../../src/service.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

async function serve(
  t: ExecutionContext,
  listener: RequestListener,
  socketPath?: string,
): Promise<{ client: HttpClient; url: string }> {
  const server = createServer(listener)
  await once(server.listen(socketPath ?? { port: 0, host: '127.0.0.1' }), 'listening')
  const client = new HttpClient()
  t.teardown(() => {
    client.close()
    server.close().closeAllConnections()
  })
  const port = socketPath === undefined ? (server.address() as AddressInfo).port : 80
  return { client, url: `http://127.0.0.1:${port}` }
}

test('a request reaches a Unix socket with its path and body', async (t) => {
  const socketPath = path.join(temporaryDirectory(t), 's')
  const echo: RequestListener = (request, response) => {
    text(request).then((body) => response.end(JSON.stringify([request.url, body])), t.fail)
  }
  const { client, url } = await serve(t, echo, socketPath)

  const response = await client.request(`${url}/a?b`, { method: 'DELETE', body: 'ü', socketPath })

  t.deepEqual(await response.json(), ['/a?b', 'ü'])
})

test('a request on a stale connection is repeated only if the caller allows it', async (t) => {
  const used = new WeakSet<object>()
  const { client, url } = await serve(t, ({ socket }, response) => {
    if (used.has(socket)) socket.destroy()
    else response.end('fresh')
    used.add(socket)
  })
  const ask = async (retryStale: boolean): Promise<string> =>
    (await client.request(url, { method: 'POST', retryStale })).text()
  await ask(false)

  t.is(await ask(true), 'fresh')
  await t.throwsAsync(ask(false), { code: 'ECONNRESET' })
})

test('a silent server and an unfinished body both end in ETIMEDOUT', async (t) => {
  const { client, url } = await serve(t, (request, response) => {
    if (request.url === '/body') response.write('{')
  })
  const read = async (route: string, limit: object): Promise<string> =>
    (await client.request(url + route, limit)).text()

  for (const limit of [{ timeoutMs: 100 }, { deadlineMs: 100 }]) {
    await t.throwsAsync(read('/', limit), { code: 'ETIMEDOUT' })
    await t.throwsAsync(read('/body', limit), { code: 'ETIMEDOUT' })
  }
})

test('a response that is not JSON is reported with its server and status', async (t) => {
  const { client, url } = await serve(t, (_, response) => response.writeHead(502).end('<html>'))

  await t.throwsAsync((await client.request(url)).json(), {
    message: `invalid JSON response from ${url} (HTTP 502)`,
  })
})

test('frozenMs ends a request, and a response that has begun, if /livez is silent too', async (t) => {
  const { client, url } = await serve(t, (request, response) => {
    if (request.url === '/feed') response.write('first')
  })
  const read = async (route: string): Promise<string> =>
    (await client.request(url + route, { frozenMs: 100 })).text()

  for (const route of ['/call', '/feed'])
    await t.throwsAsync(read(route), { code: 'ETIMEDOUT', message: /livez/ })
})

test('frozenMs lets a request wait while /livez gets any response', async (t) => {
  let finish = (): unknown => undefined
  let probeCount = 0
  const { client, url } = await serve(t, (request, response) => {
    if (request.url !== '/livez') finish = () => response.end('done')
    else response.writeHead(404).end(() => ++probeCount >= 2 && finish())
  })

  const response = await client.request(url, { frozenMs: 8_000 })

  t.is(await response.text(), 'done')
})
