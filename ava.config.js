// Tests that run side by side. `npx ava FILE` runs one file; `npm test` puts the files of a folder into one worker.
export default {
  files: [
    'dist/test/**/*.test.js',
    'src/services/*/dist/test/**/*.test.js',
    'examples/*/dist/test/**/*.test.js',
    '!**/process/**',
    '!dist/test/packaging/**',
    '!dist/test/runtimes/**',
  ],
  // Each worker is a process. While one thread of a process spawns a child, that child holds the descriptors of all threads, so a
  // port that another test has just closed would still be in use.
  workerThreads: false,
  environmentVariables: { CHECK_CLUSTOR_BYTES: '1' },
  timeout: '2m',
}
