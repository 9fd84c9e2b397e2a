import { declareScenario } from './declare.js'
import { clusterScenario } from './scenarios/cluster.js'

declareScenario(clusterScenario)
