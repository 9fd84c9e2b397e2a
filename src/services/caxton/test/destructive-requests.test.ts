import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import { ApiClient } from '../cli/api-client.js'

test('a destructive request whose answer is lost is not sent to another node', async (t) => {
  let changeCount = 0
  const server = createServer((request, response) => {
    if (request.method === 'GET') {
      response.end('{}')
      return
    }
    changeCount += 1
    request.socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const client = new ApiClient([url, url], undefined)
  const calls = [() => client.delete('/v1/agents/cart'), () => client.post('/v1/queues/discard')]

  for (const call of calls)
    await t.throwsAsync(call, { code: 'ERR_UNREACHABLE', message: /may still carry out/ })

  t.is(changeCount, calls.length)
  // Any other change goes to the next node, and its outcome is unknown if none answers.
  await t.throwsAsync(client.post('/v1/messages', {}), { message: /may still carry out/ })
  t.is(changeCount, calls.length + 2)
})
