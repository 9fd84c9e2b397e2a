import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { replaceFromBackup } from '../../src/node/recovery/replace-from-backup.js'
import { pruneBackup, verifyBackup } from '../../src/snapshot.js'
import { KeyRing } from '../../src/wal/key-ring.js'
import { BackupShop, noteTime } from './backup-shop.js'

/** Three rounds of five keys and a snapshot, then five more keys. `times` has one after each round. */
async function withSnapshots(t: ExecutionContext) {
  const shop = new BackupShop(t)
  const { node, orders } = await shop.start()
  const times: number[] = []
  for (let round = 0; round < 3; round++) {
    await shop.write(orders)
    await shop.snapshot(orders)
    times.push(await noteTime())
  }
  const lastIndex = await shop.write(orders)
  return { shop, node, orders, times, lastIndex }
}

test('by default a week is kept, and a dry run only reports', async (t) => {
  const { shop } = await withSnapshots(t)
  const before = shop.objects()

  t.like(await pruneBackup(shop.place), [{ deleted: [], firstIndex: 1 }])
  const planned = await pruneBackup(shop.place, { keepMs: 0, dryRun: true })

  t.deepEqual(shop.objects(), before)
  t.deepEqual(await pruneBackup(shop.place, { keepMs: 0 }), planned)
  t.deepEqual(
    shop.objects(),
    before.filter((key) => planned[0]?.deleted.includes(key) === false),
  )
  t.is(shop.objects(/manifest/).length, 1)
  t.is(await shop.restoredKeys(), 20)
})

test('every moment of the period stays restorable', async (t) => {
  const { shop, times } = await withSnapshots(t)
  const [first = 0, second = 0] = times

  await pruneBackup(shop.place, { keepMs: Date.now() - second })

  t.is(await shop.restoredKeys({ atMs: second }), 10)
  await t.throwsAsync(shop.restore({ atMs: first }), { code: 'ERR_BACKUP_INCOMPLETE' })
})

test('a number of snapshots is kept, and the leader does not upload the rest again', async (t) => {
  const { shop, orders, lastIndex } = await withSnapshots(t)

  await pruneBackup(shop.place, { keepSnapshots: 2 })
  const kept = shop.objects()
  await orders.snapshots.backUp()

  t.deepEqual(shop.objects(), kept)
  t.like(await verifyBackup(shop.place), [{ snapshots: 2, lastIndex, gaps: [], damage: null }])
})

test('nothing is deleted from a backup without a snapshot', async (t) => {
  const shop = new BackupShop(t)
  const { orders } = await shop.start()
  for (let round = 0; round < 3; round++) await shop.write(orders)

  t.like(await pruneBackup(shop.place, { keepMs: 0 }), [{ deleted: [], damage: null }])
})

test('what precedes a corrupt snapshot is kept', async (t) => {
  const { shop, node } = await withSnapshots(t)
  await node.close()
  const chunk = shop.objects(/chunk-/).at(-1) ?? ''
  writeFileSync(join(shop.place, chunk), 'rotten')

  const [pruned] = await pruneBackup(shop.place, { keepMs: 0 })

  t.not(pruned?.damage, null)
  rmSync(join(shop.place, chunk))
  t.is(await shop.restoredKeys(), 20)
})

test('an abandoned history goes once the period has passed it, and the backup verifies after every deletion', async (t) => {
  const { shop, node, times } = await withSnapshots(t)
  await node.close()
  const source = { from: shop.place, cluster: 'shop', partition: 'orders' }
  await replaceFromBackup({ ...source, to: shop.dataDir, atMs: times[0] })
  const again = await shop.start()
  await shop.write(again.orders)
  const lastIndex = await shop.write(again.orders)
  await shop.snapshot(again.orders)
  await again.node.close()
  const keepMs = Date.now() - (times[2] ?? 0)
  t.like(await pruneBackup(shop.place, { keepMs, dryRun: true }), [{ histories: 0 }])
  const copy = join(shop.directory, 'interrupted')
  cpSync(shop.place, copy, { recursive: true })

  const [pruned] = await pruneBackup(shop.place, { keepMs: 0 })

  t.deepEqual(shop.objects(/^shop\/orders\/(log|snapshots)/), [])
  t.is(await shop.restoredKeys(), 15)
  for (const key of pruned?.deleted ?? []) {
    rmSync(join(copy, key))
    t.like(await verifyBackup(copy), [{ lastIndex, damage: null }], key)
  }
})

test('a prune that is interrupted is finished by the next one', async (t) => {
  const { shop } = await withSnapshots(t)
  const [planned] = await pruneBackup(shop.place, { keepMs: 0, dryRun: true })
  const stop = new AbortController()
  const onDeleted = (): void => {
    stop.abort(new Error('enough'))
  }
  await t.throwsAsync(pruneBackup(shop.place, { keepMs: 0, signal: stop.signal, onDeleted }))

  await pruneBackup(shop.place, { keepMs: 0 })

  t.false(shop.objects().some((key) => planned?.deleted.includes(key)))
})

test('pruning beside a leader that writes and takes snapshots causes no gap', async (t) => {
  const shop = new BackupShop(t)
  const problems: string[] = []
  const { orders } = await shop.start({ onProblem: ({ message }) => problems.push(message) })
  await shop.write(orders)

  for (let round = 0; round < 6; round++) {
    const work = shop.write(orders).then(() => shop.snapshot(orders))
    await Promise.all([work, pruneBackup(shop.place, { keepMs: 0 })])
  }

  t.deepEqual(problems, [])
  t.like(await verifyBackup(shop.place), [{ damage: null }])
  t.is(await shop.restoredKeys(), 35)
})

test('an encrypted backup is pruned only with its keys', async (t) => {
  const key = new Uint8Array(32).fill(1)
  const keys = KeyRing.fromBytes({ dek: { 1: key }, mac: { 1: key }, activeDek: 1, activeMac: 1 })
  const shop = new BackupShop(t)
  const { orders } = await shop.start({ keys })
  for (let round = 0; round < 2; round++) await shop.write(orders)
  await shop.snapshot(orders)
  const before = shop.objects()

  await t.throwsAsync(pruneBackup(shop.place, { keepMs: 0 }))

  t.deepEqual(shop.objects(), before)
  await pruneBackup(shop.place, { keepMs: 0, keys })
  t.true(shop.objects().length < before.length)
})

test('a retention that would keep nothing, and a place without a backup, are refused', async (t) => {
  const { place } = new BackupShop(t)

  for (const wrong of [{ keepSnapshots: 0 }, { keepMs: -1 }, { keepMs: NaN }]) {
    await t.throwsAsync(pruneBackup(place, wrong), { code: 'ERR_INVALID_ARGUMENT' })
  }
  await t.throwsAsync(pruneBackup(place), { code: 'ERR_NOT_FOUND' })
})
