// Tests in worker threads. `npx ava FILE` runs one file; `npm test` puts the files of a folder into one worker.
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
