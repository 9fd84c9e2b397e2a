import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import https from 'node:https'
import path from 'node:path'
import test from 'ava'

import { Client } from '../../src/client.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { clientTls, readCertificate } from '../../src/security.js'
import { shop } from '../cluster/certified-shop.js'

test('a revoked certificate ends the connections that it has opened, and opens none any more', async (t) => {
  const { open, issue } = await shop(t)
  const [till, desk] = [await issue('client', 'till'), await issue('client', 'desk')]
  const node = await open({ machines: { 'key-value': () => new KeyValueMachine() } })
  t.teardown(() => node.close())
  await node.whenOpen('default')
  const endpoints = [node.status().clientListen]
  const connect = (identity: string): Promise<Client> =>
    Client.connect({ endpoints, identity, requestTimeoutMs: 60_000 })
  const [revoked, other] = [await connect(till), await connect(desk)]
  t.teardown(() => Promise.all([revoked.close(), other.close()]))
  await revoked.keyValue('default').put('a', 'one')
  const { serial } = await readCertificate(path.join(till, 'cert.pem'), Date.now())

  await node.cluster.revokeCertificate({ serial, untilMs: Date.now() + 3_600_000 })

  await t.throwsAsync(revoked.keyValue('default').put('a', 'two', { timeoutMs: 5_000 }), {
    message: /revoked/,
  })
  await t.throwsAsync(Client.connect({ endpoints, identity: till }), { message: /revoked/ })
  await other.keyValue('default').put('b', 'three')
  t.is(Buffer.from((await other.keyValue('default').get('a'))?.value ?? []).toString(), 'one')
})

test('a node that starts refuses a revoked certificate before it has read its control plane', async (t) => {
  const { open, issue } = await shop(t)
  const identity = await issue('admin', 'eve')
  const { serial } = await readCertificate(path.join(identity, 'cert.pem'), Date.now())
  const untilMs = Date.now() + 3_600_000
  const first = await open({ machines: { 'key-value': () => new KeyValueMachine() } })
  await first.ready()
  const mistyped = first.cluster.revokeCertificate({ serial: 'eve', untilMs })
  await t.throwsAsync(mistyped, { code: 'ERR_INVALID_ARGUMENT' })
  await first.cluster.revokeCertificate({ serial, untilMs })
  await first.close()

  // Nothing of `_control` is there to be replayed, as when its log has to come back from the others.
  const dataDir = path.join(identity, '..', 'data')
  await writeFile(path.join(dataDir, '_control', 'identity.json'), 'damaged')
  const node = await open({ machines: { 'key-value': () => new KeyValueMachine() } })
  t.teardown(() => node.close())

  const endpoints = [node.status().clientListen]
  await t.throwsAsync(Client.connect({ endpoints, identity }), { message: /revoked/ })
})

test('a role that is taken away counts no more on connections that are open', async (t) => {
  const { open, issue } = await shop(t)
  const identity = await issue('client', 'web', 'mesh')
  const name = 'spiffe://mesh/client/web'
  const node = await open({ machines: { 'key-value': () => new KeyValueMachine() } })
  t.teardown(() => node.close())
  await node.ready()
  await node.cluster.setRole({ name, role: 'admin' })
  const client = await Client.connect({ endpoints: [node.status().clientListen], identity })
  t.teardown(() => client.close())
  await client.keyValue('default').put('a', 'one')

  await node.cluster.setRole({ name, role: 'observer' })

  await t.throwsAsync(client.keyValue('default').put('a', 'two'), { code: 'ERR_FORBIDDEN' })
})

test.serial(
  'a node that joins lets no certificate change anything before it knows the revoked ones',
  async (t) => {
    const { open, issue } = await shop(t)
    const machines = { 'key-value': () => new KeyValueMachine() }
    const [eve, ada] = [await issue('admin', 'eve'), await issue('admin', 'ada')]
    const { serial } = await readCertificate(path.join(eve, 'cert.pem'), Date.now())
    await using first = await open({ machines })
    await first.ready()
    await first.cluster.revokeCertificate({ serial, untilMs: Date.now() + 3_600_000 })
    await using second = await open({
      machines,
      nodeId: 'n2',
      dataDir: path.join(eve, '..', 'data-2'),
      identity: await issue('node', 'n2'),
      members: { n2: { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' } },
      join: 'invitation',
      admin: { listen: '0.0.0.0:0' },
    })
    const { listen, clientListen, adminListen } = second.status()
    const get = async (route: string, identity: string): Promise<number | undefined> => {
      const url = `https://${adminListen.join().replace('0.0.0.0', '127.0.0.1')}${route}`
      const request = https.get(url, { ...(await clientTls(identity)), agent: false })
      const [response] = (await once(request, 'response')) as [IncomingMessage]
      return response.resume().statusCode
    }
    const client = await Client.connect({ endpoints: [clientListen], identity: eve })
    t.teardown(() => client.close())

    const attempt = t.throwsAsync(
      client.cluster.setRole({ name: 'DNS:eve.example', role: 'admin' }),
    )
    const before = [await get('/v1/diagnostics', eve), await get('/v1/why', ada)]
    await first.cluster.addNode({ address: listen })
    await second.ready()
    await second.cluster.setRole({ name: 'DNS:ada.example', role: 'admin' })
    // The client would retry until its deadline.
    await Promise.all([client.close(), attempt])

    t.notRegex(JSON.stringify(await first.cluster.roles()), /eve/)
    t.deepEqual(before, [503, 200])
    t.deepEqual([await get('/v1/diagnostics', eve), await get('/v1/diagnostics', ada)], [401, 200])
  },
)
