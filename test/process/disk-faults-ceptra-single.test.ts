import { ceptraScenario } from './disk-faults/ceptra.js'
import { testDiskFaults } from './disk-faults/matrix.js'

testDiskFaults(ceptraScenario, 1)
