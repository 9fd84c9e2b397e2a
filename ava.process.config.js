// Tests that start, kill and watch processes: one after the other, each file in a process of its own, with time to spare.
export default {
  files: [
    'dist/test/process/*.test.js',
    'dist/test/packaging/*.test.js',
    'dist/test/releases/process/*.test.js',
    'src/services/*/dist/test/process/*.test.js',
    'examples/*/dist/test/process/*.test.js',
  ],
  workerThreads: false,
  serial: true,
  environmentVariables: { CHECK_CLUSTOR_BYTES: '1' },
  timeout: '10m',
}
