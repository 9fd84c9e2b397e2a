import { declareScenario } from './declare.js'
import { machinesScenario } from './scenarios/machines.js'
import { memoryScenario } from './scenarios/storages.js'

declareScenario(machinesScenario)
declareScenario(memoryScenario)
