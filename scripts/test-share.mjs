/** Many seeds, or rules about the code itself, which `npm run verify` looks at, too. */
export const longThreadFiles = [
  'src/services/ceptra/dist/test/quick.test.js',
  'dist/test/house/*.test.js',
  'dist/test/deploy/*.test.js',
  'dist/test/raft/{forwarded-reads,high-round-trip,lease,quiescence}.test.js',
  'dist/test/replica/{batch-window,chaos,replacement}.test.js',
  'dist/test/sim/placement/*.test.js',
  'dist/test/wal/bench-append.test.js',
]

/** Those of the engine that `npm test` runs; of each product it runs the first five minutes. */
const short = 'cli-start|cluster-kill|console|grow|readme|tour'
export const longProcessFiles = [
  'dist/test/packaging/*.test.js',
  'dist/test/releases/process/*.test.js',
  `dist/test/process/!(${short}).test.js`,
  'src/services/*/dist/test/process/!(five-minutes).test.js',
]

/** Which test files run: all of them, so that each can be run by its name. `npm test` sets CLUSTOR_TESTS=short and leaves out those that
 *  take long, so that it ends within minutes; `npm run test:long` runs these alone.
 *  @param {string[]} all patterns of the files
 *  @param {string[]} long patterns of those that take long */
export function shareOf(all, long) {
  switch (process.env.CLUSTOR_TESTS) {
    case 'short':
      return [...all, ...long.map((pattern) => `!${pattern}`)]
    case 'long':
      return long
    default:
      return all
  }
}
