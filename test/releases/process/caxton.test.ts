import { declareScenario } from '../declare.js'
import { caxtonScenario } from '../scenarios/caxton.js'

declareScenario(caxtonScenario)
