/** `clustor/testing`: clusters and processes for the tests of a program that is built on clustor. Works with any test runner. */
export { freePortRange, freePorts } from './testing/free-ports.js'
export { TestCluster } from './testing/test-cluster.js'
export type { TestClusterOptions } from './testing/test-cluster.js'
export { TestProcess } from './testing/test-process.js'
export type { Ended, ProcessOptions } from './testing/test-process.js'
export { until } from './testing/until.js'
export type { UntilOptions } from './testing/until.js'
