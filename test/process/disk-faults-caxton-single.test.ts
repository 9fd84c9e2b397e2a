import { caxtonScenario } from './disk-faults/caxton.js'
import { testDiskFaults } from './disk-faults/matrix.js'

testDiskFaults(caxtonScenario, 1)
