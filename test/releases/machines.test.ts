import { declareScenario } from './declare.js'
import { machinesScenario } from './scenarios/machines.js'

declareScenario(machinesScenario)
