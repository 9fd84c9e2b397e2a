import { declareProduct } from '../declare.js'
import { cratonScenario } from '../scenarios/craton.js'

declareProduct(cratonScenario)
