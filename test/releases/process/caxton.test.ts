import { declareProduct } from '../declare.js'
import { caxtonScenario } from '../scenarios/caxton.js'

declareProduct(caxtonScenario)
