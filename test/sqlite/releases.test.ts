import test from 'ava'

import { declareScenario } from '../releases/declare.js'
import { sqliteScenario } from '../releases/scenarios/storages.js'
import { testNeeding } from '../support/needs.js'
import { hasDriver, neededDriver } from './fixtures/driver.js'

declareScenario(sqliteScenario, (title, run) =>
  testNeeding(neededDriver, hasDriver, title, run, test.serial),
)
