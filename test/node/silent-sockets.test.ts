import { once } from 'node:events'
import net from 'node:net'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { clientTls } from '../../src/security.js'
import { frameTypes } from '../../src/transport/wire/frame-types.js'
import { parseAddress } from '../../src/transport/sockets.js'
import { until } from '../../src/testing.js'
import { ask } from '../admin/admin-client.js'
import { shop } from '../cluster/certified-shop.js'
import { RawClient } from '../support/raw-client.js'
import { testNeeding } from '../support/needs.js'

const handshakeStart = Buffer.of(0x16, 0x03)

/** Opens connections of which half say nothing, and half stall the TLS handshake. */
async function occupy(t: ExecutionContext, address: string, count: number, from = '127.0.0.1') {
  const sockets = Array.from({ length: count }, () =>
    net.connect({ ...parseAddress(address), localAddress: from }).on('error', () => undefined),
  )
  t.teardown(() => sockets.forEach((socket) => socket.destroy()))
  await Promise.all(sockets.map((socket) => once(socket.resume(), 'connect')))
  for (const socket of sockets.filter((_, at) => at % 2 === 0)) socket.write(handshakeStart)
  return sockets
}

async function isWelcomed(caller: RawClient): Promise<boolean> {
  await until(() => caller.bodies.length > 0 || caller.ended)
  return caller.countOf(frameTypes.welcome) === 1
}

test('silent connections keep no node out of the peer port', async (t) => {
  const { open, issue } = await shop(t)
  await using node = await open()
  const secure = await clientTls(await issue('node', 'n2'))
  const { listen } = node.status()
  const hello = { purpose: 'call', cluster: 'shop', request: { call: 'whereabouts' } }

  // More at once would overflow the backlog of the listener.
  await occupy(t, listen, 300)
  await occupy(t, listen, 300)

  t.true(await isWelcomed(await RawClient.connect(listen, hello, secure)))
})

testNeeding(
  'the address 127.0.0.2, which macOS lacks',
  process.platform !== 'darwin',
  'silent connections keep no client out, and displace neither an idle one nor a slow one from another address',
  async (t) => {
    const { open, issue } = await shop(t)
    await using node = await open({ clientConnectionsMax: 4, connectTimeoutMs: 60_000 })
    const secure = await clientTls(await issue('client', 'till'))
    const { clientListen } = node.status()
    const idle = await RawClient.connect(clientListen, {}, secure)
    await isWelcomed(idle)
    const slow = await RawClient.connect(clientListen, null, secure)

    await occupy(t, clientListen, 100, '127.0.0.2')

    t.true(await isWelcomed(await RawClient.connect(clientListen, {}, secure)))
    t.deepEqual([idle.ended, slow.ended], [false, false])
  },
)

test('silent connections to the admin port are bounded, and keep no probe out', async (t) => {
  const { open } = await shop(t)
  await using node = await open({ adminRequestsMax: 4, admin: { listen: '127.0.0.1:0' } })
  const address = node.admin?.addresses[0] ?? ''

  const sockets = await occupy(t, address, 200)

  t.is((await ask(address, '/livez')).status, 200)
  await until(() => sockets.filter(({ closed }) => !closed).length <= 4 + 64)
})
