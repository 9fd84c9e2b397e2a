import test from 'ava'
import type { ExecutionContext } from 'ava'
import { until } from 'clustor/testing'
import { CratonClient, verifyReceipt } from '../../index.js'
import { verifyLog } from '../../store/verify.js'
import { patiently } from '../campaign/checks.js'
import { filesWith } from '../campaign/disk.js'
import { LocalNode } from './local-node.js'

const erased = { code: 'erased' }
const events = [{ subject: 'ann', type: 'Joined' }]

async function createShop(t: ExecutionContext, node: LocalNode, id = 7): Promise<CratonClient> {
  await node.client.call('POST', '/v1/tenants', { id, name: 'shop' })
  await node.services.replica.barrier()
  const shop = new CratonClient({ endpoints: [node.endpoint], tenant: id })
  t.teardown(() => shop.close())
  await shop.append({ events })
  return shop
}

async function eraseShop({ client }: LocalNode): Promise<string> {
  const { job } = await client.eraseTenant(7)
  await until(async () => (await client.job(job)).state === 'done', patiently)
  return job
}

test("an erased tenant's key is on no node and in no backup, and the proofs of others hold", async (t) => {
  const nodes = await LocalNode.startCluster(t, 3)
  const [node] = nodes as [LocalNode]
  const shop = await createShop(t, node)
  const { position } = await node.client.append({ events })
  const ended = t.throwsAsync(shop.follow({ type: 'Never' }).next(), erased)
  await node.ship()
  const archive = await node.snapshot()
  const wrapped = [node.services.tenants.get(7).key]
  await node.client.call('POST', '/v1/keys/rewrap')
  await node.ship()
  wrapped.push(node.services.tenants.get(7).key)

  const job = await eraseShop(node)
  await node.ship()

  t.is(await node.forget(archive), 1)
  t.deepEqual(filesWith(node.folder, wrapped), [])
  await ended
  for (const call of [() => shop.read(), () => shop.append({ events }), () => shop.sql('SELECT 1')])
    await t.throwsAsync(call, erased)
  await t.throwsAsync(createShop(t, node), erased)
  t.is((await (await createShop(t, node, 8)).read({ stream: 'ann' })).length, 1)
  t.deepEqual(await node.client.eraseTenant(7), { job })
  t.like(verifyReceipt(await node.client.receipt(position), node.services.notary.verifier), {
    leaf: node.services.replica.log.read(Number(position), 1)[0]?.head,
  })
  for (const { directory, services } of nodes) {
    t.true(verifyLog(directory).ok)
    t.is(services.backups.latest.length, 2)
  }
})

test('only an existing tenant other than the first can be erased, and only by asking for that', async (t) => {
  const node = await LocalNode.start(t)
  const shop = await createShop(t, node)

  await t.throwsAsync(node.client.eraseTenant(1), { code: 'invalid_request' })
  await t.throwsAsync(node.client.eraseTenant(9), { code: 'not_found' })
  await t.throwsAsync(shop.erase('..'), { code: 'not_found' })

  t.is((await shop.read()).length, 2)
})

test('a restore repeats the erasure of a tenant, from the directory or from the keys of the backup', async (t) => {
  const node = await LocalNode.start(t)
  const shop = await createShop(t, node)
  const before = await node.snapshot()
  await eraseShop(node)

  await node.restore(before)
  await t.throwsAsync(shop.read(), erased)
  await node.forget(before)

  for (const backup of [before, await node.ship()]) {
    await node.loseDisk()
    await node.restore(backup)
    await t.throwsAsync(shop.read(), erased)
    t.is((await node.client.read({ type: 'craton.tenant-erasure' })).length, 1)
  }
})

test('the erasure of a tenant spares one that has the same id in another history', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('first')
  const without = await node.snapshot('without')
  const shop = await createShop(t, node)
  const withFirst = await node.snapshot('with')
  await node.restore(without)
  await createShop(t, node)
  await node.client.eraseTenant(7)

  t.is(await node.forget(withFirst), 0)
  await node.restore(withFirst)

  t.is((await shop.read({ stream: 'ann' })).length, 1)
})

test('a node that installs a snapshot says so, and does not deny its tenants', async (t) => {
  const node = await LocalNode.start(t)
  const shop = await createShop(t, node)
  const { log } = node.services.replica
  await log.flush()
  const at = { index: log.durableIndex() }
  const chunks: Uint8Array[] = []
  for await (const chunk of log.snapshot(at)) chunks.push(chunk)
  const snapshot = Buffer.concat(chunks)
  const headBytes = snapshot.indexOf('\n') + 1
  let resume = (): void => undefined
  const resumed = new Promise<void>((resolve) => (resume = resolve))
  // After its head, the state is empty until the rest arrives.
  const slowly = async function* (): AsyncGenerator<Uint8Array> {
    yield snapshot.subarray(0, headBytes)
    await resumed
    yield snapshot.subarray(headBytes)
  }

  const installed = log.restore(slowly(), at)
  await until(() => !node.services.tenants.has(7))
  const answers = await Promise.all(
    ['/v1/tenants', '/v1/tenants/shop/events'].map((path) => fetch(node.endpoint + path)),
  )
  const appended = shop.append({ events })
  resume()
  await installed

  for (const answer of answers) {
    t.is(answer.status, 503)
    t.regex(await answer.text(), /receiving the log/)
  }
  await t.notThrowsAsync(appended)
})
