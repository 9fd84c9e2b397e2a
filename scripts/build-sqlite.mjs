// npm run build:sqlite: compiles better-sqlite3, which `npm install` leaves out because that takes minutes.
// `npm start` and `npm test` run it where Node.js has no SQLite of its own.
// With --quick it is not optimized, which is enough for the tests and takes under a minute.

import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import path from 'node:path'
import { gypEnvironment } from './build-native.cjs'
import { packageRoot } from './steps.mjs'

const nodeGyp = path.join(packageRoot, 'node_modules/node-gyp/bin/node-gyp.js')
const driver = path.join(packageRoot, 'node_modules/better-sqlite3')
// SQLite's own build uses -O2, which compiles much sooner than the -O3 of better-sqlite3.
const optimized = { CFLAGS: `-O2 ${process.env.CFLAGS ?? ''}` }
const flags = process.argv.includes('--quick') ? { CFLAGS: '-O0', CXXFLAGS: '-O0' } : optimized
// make gives these absolute paths to the step that copies SQLite, without quotes. The relative ones hold both in build/, where
// make runs, and in deps/, where that step runs.
const relativePaths =
  process.platform === 'win32'
    ? []
    : ['abs_builddir=../build/Release', 'abs_obj=../build/Release/obj']
const commands = ['configure', 'build', ...relativePaths]

// `node-gyp rebuild` would also remove the link that gypEnvironment makes there.
rmSync(path.join(driver, 'build'), { recursive: true, force: true })
const env = { ...process.env, ...gypEnvironment(driver, 'build'), ...flags }
const run = spawnSync(
  process.execPath,
  [nodeGyp, ...commands, '--release', '--jobs=max', '--loglevel=error'],
  { cwd: driver, env, encoding: 'utf8' },
)
if (run.status !== 0) {
  console.error(`${run.stdout}${run.stderr}\nclustor: compiling better-sqlite3 has failed; see above`)
}
process.exitCode = run.status ?? 1
