// Tests in worker threads: everything that starts no processes of its own.
import { longThreadFiles, shareOf } from './scripts/test-share.mjs'

const all = [
  'dist/test/**/*.test.js',
  'src/services/*/dist/test/**/*.test.js',
  'examples/*/dist/test/**/*.test.js',
]

export default {
  files: [
    ...shareOf(all, longThreadFiles),
    '!**/test/process/**',
    '!dist/test/packaging/**',
    '!dist/test/releases/process/**',
    '!dist/test/runtimes/**',
  ],
  timeout: '2m',
}
