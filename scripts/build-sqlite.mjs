// npm run build:sqlite: compiles better-sqlite3, which `npm install` leaves out because that takes minutes.
// `npm start` and `npm test` run it where Node.js has no SQLite of its own.
// With --quick it is not optimized, which is enough for the tests and takes under a minute.

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import path from 'node:path'
import { packageRoot } from './steps.mjs'

const modules = path.join(packageRoot, 'node_modules')
const prefix = path.resolve(process.execPath, '../..')
const hasHeaders = existsSync(path.join(prefix, 'include/node/node.h'))
// SQLite's own build uses -O2, which compiles much sooner than the -O3 of better-sqlite3.
const optimized = { CFLAGS: `-O2 ${process.env.CFLAGS ?? ''}` }
const flags = process.argv.includes('--quick') ? { CFLAGS: '-O0', CXXFLAGS: '-O0' } : optimized
const words = ['rebuild', '--release', '--jobs=max', '--loglevel=error']

const run = spawnSync(
  process.execPath,
  [
    path.join(modules, 'node-gyp/bin/node-gyp.js'),
    ...words,
    ...(hasHeaders ? [`--nodedir=${prefix}`] : []),
  ],
  { cwd: path.join(modules, 'better-sqlite3'), env: { ...process.env, ...flags }, encoding: 'utf8' },
)
if (run.status !== 0) {
  console.error(`${run.stdout}${run.stderr}\nclustor: compiling better-sqlite3 has failed; see above`)
}
process.exitCode = run.status ?? 1
