import { readFileSync, writeFileSync } from 'node:fs'
import test from 'ava'

import { isUpgradeToPageLogs } from '../../src/telemetry/incidents.js'
import { readIncidents } from '../../src/telemetry/node-record.js'
import { until } from '../../src/testing.js'
import { declareScenario, openFixture } from '../releases/declare.js'
import { fixturePath } from '../releases/fixtures.js'
import { currentHabits, legacyHabits, habitsOf } from '../releases/library-habits.js'
import { defineDatabaseShop, openShopNodes } from '../releases/scenarios/database-shop.js'
import { databaseScenario } from '../releases/scenarios/database.js'
import { mountScenario, standbyScenario } from '../releases/scenarios/mount.js'
import { pagedFormatOf, pageLogScenario } from '../releases/scenarios/page-log.js'
import {
  addExpired,
  deleteExpired,
  stoppedDatabaseName,
  withSessions,
} from '../releases/scenarios/stopped-database.js'
import { sqliteScenario } from '../releases/scenarios/storages.js'
import { restoredTenantsScenario, tenantsScenario } from '../releases/scenarios/tenants.js'

for (const scenario of [
  sqliteScenario,
  databaseScenario,
  pageLogScenario,
  mountScenario,
  standbyScenario,
  tenantsScenario,
  restoredTenantsScenario,
]) {
  declareScenario(scenario, (title, run) => test.serial(title, run))
}

test.serial(
  'a database that a5b59fdd has stopped with a deletion of expired rows starts again',
  async (t) => {
    const { site } = await openFixture(t, 'a5b59fdd', stoppedDatabaseName)

    await withSessions(site, async (sessions) => {
      t.is(await sessions.count(), 50)
      await sessions.exec(`${addExpired}; ${addExpired}`)
      t.is(await sessions.count(), 52)
      await sessions.exec(deleteExpired)
      t.is(await sessions.count(), 50)
    })
  },
)

for (const [release, lastRun, habits] of [
  ['a5b59fdd', 'a5b59fdd', legacyHabits],
  ['a5b59fdd', '2632e5ac', currentHabits],
  ['2632e5ac', '2632e5ac', currentHabits],
] as const) {
  const title = `a database of ${release} that last ran on ${lastRun} answers libraries as it did then, and a later one as today`
  test.serial(title, async (t) => {
    const { site } = await openFixture(t, release, databaseScenario.name)
    if (lastRun !== release) {
      const recorded = readFileSync(fixturePath(lastRun, 'unfinalized-incidents.json'))
      // n1 must learn it from its peers, like a node that has lost its disk.
      for (const node of ['n2', 'n3'])
        writeFileSync(site.path('data', node, 'incidents.json'), recorded)
    }
    const shop = await defineDatabaseShop(site)
    let nodes = await openShopNodes(site, 'data', shop)
    const close = () => Promise.all(nodes.map((node) => node.close()))
    const observe = async (partition: string) =>
      habitsOf(await nodes[0]!.replicate(partition, shop))
    t.teardown(close)
    if (lastRun !== release)
      await until(async () =>
        (await readIncidents(site.path('data', 'n1'))).some(isUpgradeToPageLogs),
      )

    // Every statement log checks for orphans.
    const { readBlob, hasKeysAfterFailure } = habits
    t.like(await observe('orders'), { readBlob, hasKeysAfterFailure, orphanCount: 0 })

    await until(() => nodes[0]!.cluster.finalizeUpgrade())
    await close()
    nodes = await openShopNodes(site, 'data', shop, pagedFormatOf)
    await until(() => nodes[0]!.partition('orders')?.status().databaseLog?.carries === 'pages', {
      timeoutMs: 180_000,
    })

    t.deepEqual(await observe('orders'), habits)
    t.like(await observe('later'), {
      readBlob: currentHabits.readBlob,
      hasKeysAfterFailure: false,
    })
  })
}
