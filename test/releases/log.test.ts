import { declareScenario } from './declare.js'
import { logScenario } from './scenarios/log.js'

declareScenario(logScenario)
