import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'

import { putCommand } from '../cluster/loopback-cluster.js'
import { BackupShop } from './backup-shop.js'

test('a restore writes many small log objects together', async (t) => {
  const shop = new BackupShop(t)
  const { node, orders } = await shop.start()
  for (let count = 0; count < 40; count++) {
    await orders.propose(putCommand(`k${count}`, 'v'))
    await orders.snapshots.backUp()
  }
  const { lastIndex } = orders.status()
  await node.close()

  const { to, index } = await shop.restore()

  t.is(index, lastIndex)
  const segment = readFileSync(join(to, 'orders/wal/segment-0000000001.log'))
  const writtenBytes = segment.findLastIndex((byte) => byte !== 0)
  t.true(writtenBytes < 32 * 1024, `${writtenBytes} bytes`)
})
