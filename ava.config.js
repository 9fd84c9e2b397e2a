// Tests in worker threads. `npx ava FILE` runs one file; `npm test` puts the files of a folder into one worker.
import v8 from 'node:v8'

// Each worker compiles the engine again, and most end before the optimizing compiler has paid for itself. This flag, which only
// the V8 of Node.js 20 has, makes it wait ten times as long; code that a test runs in a loop is still optimized.
if (process.versions.v8.startsWith('11.3.')) v8.setFlagsFromString('--ticks-before-optimization=30')

export default {
  files: [
    'dist/test/**/*.test.js',
    'src/services/*/dist/test/**/*.test.js',
    'examples/*/dist/test/**/*.test.js',
    '!**/process/**',
    '!dist/test/packaging/**',
    '!dist/test/runtimes/**',
  ],
  environmentVariables: { CHECK_CLUSTOR_BYTES: '1' },
  timeout: '2m',
}
