import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'

import test from 'ava'

import { systemTimers } from '../../src/os/timers.js'
import { callPeer } from '../../src/transport/peer/peer-call.js'

test('an aborted call to a node that hangs fails at once, and closes its connection', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => void server.close())
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const ending = new AbortController()
  const options = { cluster: 'c1', timers: systemTimers, timeoutMs: 600_000, signal: ending.signal }
  const call = callPeer(address, {}, options)
  const [socket] = (await once(server, 'connection')) as [Socket]
  await once(socket, 'data')
  const closed = new Promise((resolve) => socket.on('error', resolve).on('close', resolve))
  const reason = new Error('no longer needed')

  ending.abort(reason)

  await t.throwsAsync(call, { is: reason })
  await closed
  await t.throwsAsync(callPeer(address, {}, options), { is: reason })
})
