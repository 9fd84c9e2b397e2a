import { cratonScenario } from './disk-faults/craton.js'
import { testDiskFaults } from './disk-faults/matrix.js'

testDiskFaults(cratonScenario, 1)
