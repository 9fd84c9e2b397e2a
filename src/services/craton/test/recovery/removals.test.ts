import { mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { readRevocations } from 'clustor'
import { until } from 'clustor/testing'
import { countRemovals } from '../../core/removals.js'
import { partitionName } from '../../store/aside.js'
import { patiently } from '../campaign/checks.js'
import { LocalNode } from './local-node.js'

const erased = { code: 'erased' }
const revocation = { serial: 'AB12', untilMs: Date.now() + 86_400_000 }
const revokedOn = ({ directory }: LocalNode): number[] =>
  Object.values(readRevocations(path.join(directory, 'wal')))

async function revoke(node: LocalNode): Promise<void> {
  await node.services.replica.node.cluster.revokeCertificate(revocation)
  await until(() => revokedOn(node).length > 0)
}

test('a restore repeats the erasures and revocations of the directory that it replaces', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('ann', 'bob')
  const backup = await node.snapshot()
  await node.client.erase('ann')
  await revoke(node)

  const { later } = await node.restore(backup)

  t.is(countRemovals(later.removals), 2)
  await t.throwsAsync(node.client.read({ stream: 'ann' }), erased)
  t.deepEqual(await node.subjects(), ['bob', '$recovery', '$erasures'])
  t.deepEqual(revokedOn(node), [revocation.untilMs])
})

test('a restore into an empty directory finds the removals in the backups beside its own', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('ann', 'bob')
  const backup = await node.snapshot()
  await node.loseDisk()
  t.is(countRemovals((await node.restore(backup)).later.removals), 0)
  await node.client.erase('ann')
  await revoke(node)
  await node.ship()
  await node.loseDisk()

  await node.restore(backup)

  await t.throwsAsync(node.client.read({ stream: 'ann' }), erased)
  t.deepEqual(revokedOn(node), [revocation.untilMs])
})

test('forget takes any backup, and the erasure is in the log that is restored from it', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('ann', 'bob', 'cy')
  const [archive, shipped] = [await node.snapshot(), await node.ship()]
  const { job: lost } = await node.client.erase('ann')
  const first = [await node.forget(archive), await node.forget(path.join(shipped, 'keys.ndjson'))]
  await node.client.erase('bob')
  const keys = archive.replace('.tar.gz', '.keys')
  const second = [await node.forget(keys), await node.forget(`file://${shipped}`)]

  t.deepEqual([...first, ...second, await node.forget(shipped)], [1, 1, 1, 1, 0])
  t.is((await readFile(keys, 'utf8')).match(/"erased"/g)?.length, 2)
  await t.throwsAsync(node.forget(path.join(node.folder, 'other.tar.gz')), { code: 'not_found' })
  await node.loseDisk()
  await node.restore(shipped)
  t.deepEqual(await node.subjects(), ['cy', '$recovery', '$erasures', '$erasures'])
  await t.throwsAsync(node.client.job(lost), { code: 'not_found' })
  await t.notThrowsAsync(node.erase('ann'))
})

test("an erasure outlives a restore that lacks its tenant, and one that brings the tenant's events back", async (t) => {
  const node = await LocalNode.start(t)
  const events = '/v1/tenants/2/events'
  const before = await node.snapshot('before')
  await node.client.call('POST', '/v1/tenants', { id: 2, name: 'other' })
  await node.client.call('POST', events, { events: [{ subject: 'ann', type: 'Joined' }] })
  const after = await node.snapshot('after')
  await node.client.call('DELETE', '/v1/tenants/2/streams/ann')

  await node.restore(before)
  await node.deleteSetAside()
  await node.restore(after)

  await t.throwsAsync(node.client.call('GET', `${events}?stream=ann`), erased)
})

test('a job names every folder that may still hold the key', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('ann')
  const folders = ['damaged-1', '.restoring', 'wal/damaged-2']
  for (const folder of [...folders, 'wal/damaged-2/craton', 'wal/damaged-3/_control'])
    await mkdir(path.join(node.directory, folder), { recursive: true })

  const { job } = await node.client.erase('ann')

  await until(async () => /may have/.test((await node.client.job(job)).waits_for.join()))
  t.like(await node.client.job(job), {
    state: 'running',
    waits_for: [
      `node 1 may have the key in ${folders.join(' and ')} of its data directory; delete that`,
    ],
  })
})

test('a job waits for a snapshot that is kept for another node', async (t) => {
  const node = await LocalNode.start(t)
  const { replica } = node.services
  const { snapshots } = await replica.node.whenOpen(partitionName)
  await node.append('ann')
  const { index: sent } = await snapshots.create()
  const pieces = await snapshots.transfers.serve(replica.status().replica, null)
  pieces.close()

  const { job } = await node.client.erase('ann')
  await snapshots.create()

  await until(async () => /older snapshot/.test((await node.client.job(job)).waits_for.join()))
  // Ends the time for which the engine keeps it.
  snapshots.transfers.tick(Number.MAX_SAFE_INTEGER)
  await until(async () => (await node.client.job(job)).state === 'done', patiently)
  t.false((await snapshots.list()).some(({ index }) => index === sent))
})

test('a node does not serve while the removals that it carries are unreadable', async (t) => {
  const node = await LocalNode.start(t)
  await node.stop()
  await writeFile(path.join(node.directory, 'meta/state.json'), '{')
  await writeFile(path.join(node.directory, 'meta/removals.json'), '{')

  const refusal = { code: 'log_damaged', message: /removals.json is not JSON; delete it/ }
  await t.throwsAsync(node.start(), refusal)
  await t.throwsAsync(node.stop(), refusal)
})
