import { declareScenario } from '../declare.js'
import { cratonScenario } from '../scenarios/craton.js'

declareScenario(cratonScenario)
