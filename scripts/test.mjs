// npm test: builds, then runs the tests that a change should wait for: ava in worker threads, and ava with processes of its own.
// `npm test -- ava` and `-- process` run one part of them, `-- long` those that are left out, `-- native` the C++ tests;
// `npm run build && npx ava FILE` runs one file.

import { existsSync } from 'node:fs'
import path from 'node:path'
import { packageRoot, runSteps } from './steps.mjs'

const ava = (share) => ({
  name: 'tests',
  command: ['ava'],
  environment: { CLUSTOR_TESTS: share },
})

/** These wait for elections and disks much of the time, so the engine's and the products' run side by side. */
const processes = (share) => {
  const command = ['ava', '--config', 'ava.process.config.js']
  const environment = { CLUSTOR_TESTS: share }
  return [
    {
      name: 'processes of the engine',
      command: [...command, 'dist/**', 'examples/**'],
      environment,
    },
    {
      name: 'processes of the products',
      command: [...command, 'src/**'],
      environment,
      quiet: true,
    },
  ]
}

/** Packing would compile these itself, within the time limit of a test and while other tests need the processors. */
const prebuilds = {
  name: 'compile the release binaries',
  command: ['node', 'scripts/build-prebuilds.mjs', '--all'],
  single: true,
}

const parts = {
  build: [
    { name: 'compile the addon', command: ['node', 'scripts/build-native.cjs'], single: true },
    { name: 'compile', command: ['node', 'scripts/compile.mjs'], single: true },
  ],
  ava: [ava('short')],
  process: [processes('short')],
  long: [prebuilds, ava('long'), processes('long')],
  native: [{ name: 'C++ tests', command: ['node', 'scripts/test-native.mjs'] }],
}
const usual = ['build', 'ava', 'process']

const wanted = process.argv.slice(2)
const chosen = wanted.length === 0 ? usual : ['build', ...wanted]
const unknown = chosen.filter((name) => !(name in parts))
if (unknown.length > 0 || !existsSync(path.join(packageRoot, 'node_modules'))) {
  console.error(`usage: npm test -- [${Object.keys(parts).join('|')}]... (after npm install)`)
  process.exitCode = 2
} else {
  await runSteps(chosen.flatMap((name) => parts[name]))
}
