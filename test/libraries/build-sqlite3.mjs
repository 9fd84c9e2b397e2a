// Compiles the package sqlite3 without optimization, which takes half a minute, and links it a second time as `sqlite3-fork`.
// If Node.js links SQLite as a shared library, the first binary runs on that library. The second always runs on its own copy.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, rmSync } from 'node:fs'
import path from 'node:path'

import { gypEnvironment } from '../../scripts/build-native.cjs'

const nodeGyp = path.join(import.meta.dirname, '../../node_modules/node-gyp/bin/node-gyp.js')
const driver = path.join(import.meta.dirname, 'node_modules/sqlite3')
const fork = path.join(import.meta.dirname, 'node_modules/sqlite3-fork')
const binary = 'build/Release/node_sqlite3.node'

const compiler = {
  CFLAGS: '-O0 -w',
  CXXFLAGS: '-O0 -w',
  // A Node.js that links libuv as a shared library has its headers there.
  CPLUS_INCLUDE_PATH: path.resolve(process.execPath, '../../include'),
}

function build(commands, variables) {
  const env = { ...process.env, ...gypEnvironment(driver, 'build'), ...compiler, ...variables }
  execFileSync(process.execPath, [nodeGyp, ...commands, '--jobs=max', '--loglevel=error'], {
    cwd: driver,
    env,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
}

if (!existsSync(path.join(driver, binary)) || !existsSync(path.join(fork, binary))) {
  build(['configure', 'build'], process.platform === 'linux' ? { LDFLAGS: '-Wl,-Bsymbolic' } : {})
  for (const name of ['package.json', 'lib', binary])
    cpSync(path.join(driver, name), path.join(fork, name), { recursive: true })
  // make links again, because the command has changed.
  rmSync(path.join(driver, binary))
  build(['build'], {})
}
