import test from 'ava'

import { declareScenario } from '../releases/declare.js'
import { databaseScenario } from '../releases/scenarios/database.js'
import { sqliteScenario } from '../releases/scenarios/storages.js'
import { testNeeding } from '../support/needs.js'
import { hasDriver, neededDriver } from './fixtures/driver.js'

for (const scenario of [sqliteScenario, databaseScenario]) {
  declareScenario(scenario, (title, run) =>
    testNeeding(neededDriver, hasDriver, title, run, test.serial),
  )
}
