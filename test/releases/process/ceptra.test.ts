import { declareProduct } from '../declare.js'
import { ceptraScenario } from '../scenarios/ceptra.js'

declareProduct(ceptraScenario)
