import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import net from 'node:net'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { AdminHandler, AdminRoutes } from '../../src/admin.js'
import { Node } from '../../src/node/node.js'
import { auditFileIn } from '../../src/security/audit-log.js'
import { until } from '../../src/testing.js'
import { parseAddress } from '../../src/transport/sockets.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { ask } from './admin-client.js'

const get = (path: string): string => `GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`

/** A node with a route `/work`, and a way to send it raw requests. */
async function serving(t: ExecutionContext, work: AdminHandler = () => '', adminRequestsMax = 100) {
  const routes: AdminRoutes = (app) => {
    app.get('/work', work)
  }
  const dataDir = temporaryDirectory(t)
  const node = await Node.open({
    cluster: 'test',
    nodeId: 'n1',
    dataDir,
    members: { n1: { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' } },
    admin: { listen: '127.0.0.1:0', routes: [routes] },
    adminRequestsMax,
  })
  t.teardown(() => node.close())
  const address = node.admin?.addresses[0] ?? ''
  const send = (text: string): net.Socket => {
    const socket = net.connect(parseAddress(address)).on('error', () => undefined)
    t.teardown(() => socket.destroy())
    socket.write(text)
    return socket
  }
  return { address, dataDir, send }
}

const answersOf = async (sockets: readonly net.Socket[]): Promise<string> =>
  String(await Promise.all(sockets.map((socket) => once(socket, 'data'))))

test.serial('timers run between the requests of a flood', async (t) => {
  let [inARow, inARowMax] = [0, 0]
  const timer = setInterval(() => (inARow = 0), 1)
  t.teardown(() => clearInterval(timer))
  const { send } = await serving(t, () => {
    inARowMax = Math.max(inARowMax, ++inARow)
    for (const endMs = performance.now() + 1; performance.now() < endMs;);
    return 'done'
  })
  const sockets = Array.from({ length: 60 }, () => send(get('/livez')))
  await answersOf(sockets)

  for (const socket of sockets) socket.write(get('/work'))
  await answersOf(sockets)

  t.true(inARowMax <= 20, `${inARowMax} requests of a millisecond each in a row`)
})

test('requests beyond the limit get 429 until a client leaves, and probes are still answered', async (t) => {
  let count = 0
  const { address, send } = await serving(t, () => new Promise(() => count++), 1)
  const waiting = send(get('/work'))
  await until(() => count === 1)

  const refused = await ask(address, '/clustor/v1/status')

  t.like(refused, { status: 429, json: { error: { code: 'ERR_BUSY' } } })
  t.is((await ask(address, '/livez')).status, 200)
  waiting.destroy()
  await until(async () => (await ask(address, '/clustor/v1/status')).status === 200)
})

test('the streams of one route are limited, and leave room for other routes', async (t) => {
  const { address, send } = await serving(t)
  const open = (): net.Socket => send(get('/clustor/v1/events'))
  const streams = Array.from({ length: 64 }, open)
  await answersOf(streams)

  t.regex(await answersOf([open()]), /429[^]*\/v1\/events has 64 requests/)
  t.is((await ask(address, '/clustor/v1/why')).status, 200)
  streams[0]?.destroy()
  await until(async () => (await answersOf([open()])).includes('200 OK'))
})

test('pipelined requests are answered in order, and too many end their connection', async (t) => {
  let [count, answers] = [0, '']
  const { send } = await serving(t, () => `<${++count}>`)

  send(get('/work').repeat(3)).on('data', (chunk) => (answers += String(chunk)))
  await until(() => /<1>[^]*<2>[^]*<3>/.test(answers))
  const flood = send(get('/work').repeat(200)).resume()
  await until(() => flood.closed || count > 100)

  t.true(count <= 100)
})

test('a body for a route that does not exist is not waited for', async (t) => {
  const { send } = await serving(t)
  const headers = 'host: localhost\r\ncontent-type: application/json\r\ncontent-length: 1000000'

  t.regex(await answersOf([send(`POST /nothing HTTP/1.1\r\n${headers}\r\n\r\n`)]), /404/)
})

test('a long audit log is answered with its last thousand records', async (t) => {
  const { address, dataDir } = await serving(t)
  const records = Array.from({ length: 1_001 }, (_, call) => ({ call }))
  const lines = ['x'.repeat(9_000_000), ...records.map((record) => JSON.stringify(record)), '']
  await writeFile(auditFileIn(dataDir), lines.join('\n'))

  t.deepEqual((await ask(address, '/clustor/v1/audit')).json, { records: records.slice(1) })
})
