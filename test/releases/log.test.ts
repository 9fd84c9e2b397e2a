import { declareScenario } from './declare.js'
import { logStateScenario } from './scenarios/log-state.js'
import { logValuesScenario } from './scenarios/log-values.js'
import { logScenario } from './scenarios/log.js'

declareScenario(logScenario)
declareScenario(logStateScenario)
declareScenario(logValuesScenario)
