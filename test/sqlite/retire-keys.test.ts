/** docs/guide/keys.md: a node keeps a key that the file of an open database needs. */
import { test } from '../sim/world/virtual-test.js'

import { until } from '../../src/testing.js'
import { rewriteDirectory } from '../../src/log.js'
import { loneDataDir, openLone } from '../cluster/lone-node.js'
import { ringOf } from '../support/key-rings.js'
import { tenant } from './fixtures/crowded-tenants.js'

test('a key is retired only when the database file has been re-encrypted', async (t) => {
  const machines = { tenant }
  const { node: before } = await openLone(t, { machines, keys: ringOf(1) })
  await (await before.replicate('default', tenant)).commands.add('first')
  await before.close()
  for (const name of ['_control', 'default'])
    await rewriteDirectory(`${loneDataDir}/${name}`, { keys: ringOf(1, 2), ledgerCodec: 'auto' })
  const { node } = await openLone(t, { machines, keys: ringOf(1, 2) })
  const database = await node.replicate('default', tenant)

  await t.throwsAsync(node.rotateKeys(ringOf(2)), {
    code: 'ERR_KEY_UNKNOWN_EPOCH',
    message: /database file of partition default needs data key 1/,
  })

  await until(() => node.rotateKeys(ringOf(2)).then(() => true), { timeoutMs: 60_000 })
  t.is((await database.queries.times()).length, 1)
})
