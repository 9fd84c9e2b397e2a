/** `clustor/testing`: clusters and processes for the tests of a program that is built on clustor. Works with any test runner. */
export { checkMachine } from './testing/check-machine.js'
export type { CheckedMachine } from './testing/check-machine.js'
export type { CheckedRawMachine } from './testing/check-raw-machine.js'
export { freePortRange, freePorts } from './testing/free-ports.js'
export { ProcessCluster } from './testing/process-cluster.js'
export type {
  PreparedCluster,
  ProcessClusterOptions,
  TestOwner,
} from './testing/process-cluster.js'
export { TestCluster } from './testing/test-cluster.js'
export type { TestClusterOptions } from './testing/test-cluster.js'
export { TestProcess } from './testing/test-process.js'
export type { Ended, ProcessOptions } from './testing/test-process.js'
export { until } from './testing/until.js'
export type { UntilOptions } from './testing/until.js'
