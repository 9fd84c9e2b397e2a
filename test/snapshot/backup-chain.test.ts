import { existsSync, renameSync, rmSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'

import { replaceFromBackup } from '../../src/node/recovery/replace-from-backup.js'
import { verifyBackup } from '../../src/snapshot/backup/inspect-backup.js'
import { until } from '../../src/testing.js'
import { BackupShop, noteTime } from './backup-shop.js'

for (const withSnapshot of [false, true]) {
  const base = withSnapshot ? 'a snapshot' : 'entry 1'
  test(`a backup that was emptied is uploaded again from ${base}`, async (t) => {
    const shop = new BackupShop(t)
    const { orders } = await shop.start()
    await shop.write(orders, 30)
    if (withSnapshot) await shop.snapshot(orders)

    rmSync(shop.place, { recursive: true })
    const lastIndex = await shop.write(orders)

    t.like(await verifyBackup(shop.place), [{ lastIndex, damage: null }])
    t.is(await shop.restoredKeys(), 35)
  })
}

for (const [fate, pattern, damage] of [
  ['goes missing', /./, (file: string) => rmSync(file)],
  [
    'is cut off',
    /\/(log|snapshots)\//,
    (file: string) => truncateSync(file, statSync(file).size >> 1),
  ],
] as const) {
  test(`whichever object ${fate}, the next backup is complete and verifies`, async (t) => {
    const shop = new BackupShop(t)
    const { orders } = await shop.start()
    let lastIndex = 0
    for (let round = 0; round < 5; round++) {
      lastIndex = await shop.write(orders, 10)
      if (round % 2 === 1) await shop.snapshot(orders)
    }
    t.true(orders.status().firstIndex > 1)

    for (const key of shop.objects(pattern).reverse()) {
      if (existsSync(join(shop.place, key))) damage(join(shop.place, key))
      t.like(await orders.snapshots.backUp(), { index: lastIndex, lastError: null }, key)
      t.like(await verifyBackup(shop.place), [{ lastIndex, damage: null }], key)
      t.like(await shop.restore(), { index: lastIndex }, key)
    }

    t.is(await shop.restoredKeys(), 50)
  })
}

test('a gap that arose while the node was stopped is repaired after its start', async (t) => {
  const shop = new BackupShop(t)
  const first = await shop.start()
  for (let round = 0; round < 3; round++) await shop.write(first.orders)
  await first.node.close()
  rmSync(join(shop.place, shop.objects(/\/log\//).at(-2) ?? ''))
  await t.throwsAsync(shop.restore(), { code: 'ERR_BACKUP_INCOMPLETE' })

  await (await shop.start()).orders.snapshots.backUp()

  t.is(await shop.restoredKeys(), 15)
})

test('an idle leader notices a gap by itself, reports it, and repairs it', async (t) => {
  const shop = new BackupShop(t)
  const told: string[] = []
  const { node, orders } = await shop.start({
    backupLagMs: 100,
    onProblem: () => {
      told.push(...(orders.status().snapshots?.backup?.lastError?.split(';') ?? []))
    },
  })
  for (let round = 0; round < 3; round++) await shop.write(orders)

  rmSync(join(shop.place, shop.objects(/\/log\//).at(-2) ?? ''))
  await until(() => told.length > 0 && orders.status().snapshots?.backup?.lastError === null)

  t.regex(told.join(), /the backup has a gap: entr/)
  t.is(await shop.restoredKeys(), 15)
  t.deepEqual(await node.why.reasons('backup-failed'), [])
})

test('verify names a gap even if a later snapshot covers it', async (t) => {
  const shop = new BackupShop(t)
  const { node, orders } = await shop.start()
  const before = await shop.write(orders)
  const last = await shop.write(orders)
  const key = shop.objects(/\/log\//).at(-1) ?? ''
  await shop.write(orders)
  await shop.snapshot(orders)
  await node.close()

  rmSync(join(shop.place, key))

  const damage = `the backup has a gap: entries ${before + 1} to ${last} are missing`
  t.like(await verifyBackup(shop.place), [{ damage }])
  t.is(await shop.restoredKeys(), 15)
})

test('a snapshot that lacks a chunk is named by verify, and restore uses the log instead', async (t) => {
  const shop = new BackupShop(t)
  const { node, orders } = await shop.start()
  await shop.write(orders)
  await shop.snapshot(orders)
  await node.close()
  const key = shop.objects(/chunk-/).at(-1) ?? ''

  rmSync(join(shop.place, key))

  t.like(await verifyBackup(shop.place), [{ damage: `${key} is missing in the backup` }])
  t.is(await shop.restoredKeys(), 5)
})

test('a history that loses its mark is not passed over in silence, and is marked again', async (t) => {
  const shop = new BackupShop(t)
  const first = await shop.start()
  const index = await shop.write(first.orders)
  const abandoned = await shop.write(first.orders, 10)
  await first.node.close()
  const source = { from: shop.place, cluster: 'shop', partition: 'orders' }
  const replaced = await replaceFromBackup({ ...source, to: shop.dataDir, index })
  t.is(replaced.lastIndexOfBackup, abandoned)
  const { orders } = await shop.start()
  await shop.write(orders, 1)

  for (const key of shop.objects(/whole-/)) rmSync(join(shop.place, key))

  t.regex((await shop.restore()).warnings.join(), /newest history is incomplete/)
  await orders.snapshots.backUp()
  t.is(await shop.restoredKeys(), 6)
})

test('a repaired gap keeps its place in time', async (t) => {
  const shop = new BackupShop(t)
  const { orders } = await shop.start()
  for (let round = 0; round < 3; round++) await shop.write(orders, 1)
  const atMs = await noteTime()
  await shop.write(orders, 1)

  rmSync(join(shop.place, shop.objects(/\/log\//).at(-3) ?? ''))
  await orders.snapshots.backUp()

  t.is(await shop.restoredKeys({ atMs }), 3)
})

test('a backup with a clock step restores no write after the chosen time, and says what it left out', async (t) => {
  const shop = new BackupShop(t)
  const { node, orders } = await shop.start()
  const index = await shop.write(orders, 1)
  const atMs = await noteTime()
  await shop.write(orders, 1)
  await node.close()
  const path = join(shop.place, shop.objects(/\/log\//).at(-1) ?? '')

  renameSync(
    path,
    path.replace(/\d+$/, (ms) => String(Number(ms) - 3_600_000)),
  )

  const restored = await shop.restore({ atMs })
  t.is(restored.index, index)
  t.regex(restored.warnings.join(), /a clock stepped back/)
  t.is(await shop.restoredKeys(), 2)
})
