// Tests that start, kill and watch processes: one after the other, each file in a process of its own, with time to spare.
import { shareOf } from './scripts/test-share.mjs'

const all = [
  'dist/test/process/*.test.js',
  'dist/test/packaging/*.test.js',
  'src/services/*/dist/test/process/*.test.js',
  'examples/*/dist/test/process/*.test.js',
]

/** Those of the engine that `npm test` runs; of each product it runs the first five minutes. */
const short = 'cli-start|cluster-kill|console|grow|readme|tour'
const long = [
  'dist/test/packaging/*.test.js',
  `dist/test/process/!(${short}).test.js`,
  'src/services/*/dist/test/process/!(five-minutes).test.js',
]

export default {
  files: shareOf(all, long),
  workerThreads: false,
  serial: true,
  timeout: '10m',
}
