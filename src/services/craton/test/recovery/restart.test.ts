import test from 'ava'
import { freePorts, until } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { LocalNode } from './local-node.js'

test('a restart under traffic fails no read and no append, and stores each event once', async (t) => {
  const node = await LocalNode.start(t)
  const client = new CratonClient({ endpoints: [node.endpoint], retryMs: 120_000 })
  t.teardown(() => client.close())
  const traffic = { isOn: true, appended: 0 }
  const clients = Array.from({ length: 8 }, async () => {
    while (traffic.isOn) {
      await client.append({ events: [{ subject: 'cart', type: 'Added' }] })
      traffic.appended += 1
      await Promise.all([client.read({ limit: 1 }), client.receipt(0), client.cursor('billing')])
    }
  })
  await until(() => traffic.appended > 16)

  await node.stop()
  await node.start()
  traffic.isOn = false
  await Promise.all(clients)

  t.like(await client.readPage({ stream: 'cart' }), { version: traffic.appended })
})

test('a call whose outcome is unknown is repeated only if that is safe', async (t) => {
  const node = await LocalNode.start(t)
  const { replica } = node.services
  const propose = replica.propose.bind(replica)
  const loseNextAnswer = (): void => {
    replica.propose = async (command) => {
      replica.propose = propose
      const outcome = await propose(command)
      node.client.close()
      return outcome
    }
  }

  loseNextAnswer()
  const appended = await node.client.append({ events: [{ subject: 'cart', type: 'Added' }] })
  loseNextAnswer()
  const moved = node.client.append({ cursor: { name: 'billing', from: -1, to: 0 } })

  t.true(appended.duplicate)
  t.like(await t.throwsAsync(moved), { code: 'unavailable', fields: { outcome: 'unknown' } })
})

test('the console listens on server.console_port', async (t) => {
  const [port = 0] = await freePorts(1)

  const node = await LocalNode.start(t, { CRATON_SERVER_CONSOLE_PORT: String(port) })

  t.is(node.services.replica.consoleAddress, `127.0.0.1:${port}`)
})
