import test from 'ava'

import { declareScenario, openFixture } from '../releases/declare.js'
import { databaseScenario } from '../releases/scenarios/database.js'
import { pageLogScenario } from '../releases/scenarios/page-log.js'
import {
  addExpired,
  deleteExpired,
  stoppedDatabaseName,
  withSessions,
} from '../releases/scenarios/stopped-database.js'
import { sqliteScenario } from '../releases/scenarios/storages.js'
import { testNeeding } from '../support/needs.js'
import { hasDriver, hasStat4, neededDriver, neededForStat4 } from './fixtures/driver.js'

for (const scenario of [sqliteScenario, databaseScenario, pageLogScenario]) {
  declareScenario(scenario, (title, run) =>
    testNeeding(neededDriver, hasDriver, title, run, test.serial),
  )
}

testNeeding(
  neededForStat4,
  hasStat4,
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
  test.serial,
)
