// Tests in worker threads: everything that starts no processes of its own.
import { shareOf } from './scripts/test-share.mjs'

const all = [
  'dist/test/**/*.test.js',
  'src/services/*/dist/test/**/*.test.js',
  'examples/*/dist/test/**/*.test.js',
]

/** Many seeds, or rules about the code itself, which `npm run verify` looks at, too. */
const long = [
  'src/services/ceptra/dist/test/quick.test.js',
  'dist/test/house/*.test.js',
  'dist/test/deploy/*.test.js',
  'dist/test/raft/{forwarded-reads,high-round-trip,lease,quiescence}.test.js',
  'dist/test/replica/{batch-window,chaos,replacement}.test.js',
  'dist/test/sim/placement/*.test.js',
  'dist/test/wal/bench-append.test.js',
]

export default {
  files: [
    ...shareOf(all, long),
    '!**/test/process/**',
    '!dist/test/packaging/**',
    '!dist/test/runtimes/**',
  ],
  timeout: '2m',
}
