import { declareScenario } from '../declare.js'
import { ceptraScenario } from '../scenarios/ceptra.js'

declareScenario(ceptraScenario)
