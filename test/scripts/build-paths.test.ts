/** The real build scripts and gyp files compile small stand-ins for the sources, below paths that make and the shell would misread. */
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { packageRoot } from '../house/project.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const require = createRequire(import.meta.url)
const ownPrefix = path.resolve(process.execPath, '../..')
const ownModules = path.join(packageRoot, 'node_modules')
const hasHeaders = existsSync(path.join(ownPrefix, 'include/node/node_api.h'))
const special = `Application Support (Zoë's) #1 $HOME & 100%; "a=b"`
const addonSource = `#include <node_api.h>
NAPI_MODULE_INIT() {
  napi_value answer;
  napi_create_int32(env, 42, &answer);
  return answer;
}`

const test = (title: string, body: (t: ExecutionContext) => void): void =>
  testNeeding('headers beside node', hasHeaders, title, body, ava.serial)

/** Installs Node.js, and makes a project with copies of these files of the checkout, and with these new files. */
function prepare(t: ExecutionContext, copied: string[], written: Record<string, string>) {
  const directory = temporaryDirectory(t)
  const [prefix, project, temporary] = ['node', 'project', 'tmp'].map((name) =>
    path.join(directory, `${name} in ${special}`),
  ) as [string, string, string]
  const node = path.join(prefix, 'bin/node')
  cpSync(process.execPath, node)
  for (const name of ['include', 'lib'])
    symlinkSync(path.join(ownPrefix, name), path.join(prefix, name))
  mkdirSync(temporary)
  for (const file of copied)
    cpSync(path.join(packageRoot, file), path.join(project, file), { recursive: true })
  for (const [file, text] of Object.entries(written)) {
    mkdirSync(path.dirname(path.join(project, file)), { recursive: true })
    writeFileSync(path.join(project, file), text)
  }
  const run = (script: string, variables: Record<string, string> = {}): void => {
    const env = {
      PATH: [path.dirname(node), process.env['PATH']].join(path.delimiter),
      TMPDIR: temporary,
      // A download would have to be stored here, below a file.
      npm_config_devdir: path.join(node, 'downloads'),
      ...variables,
    }
    const { status, stderr } = spawnSync(node, [script], { cwd: project, env, encoding: 'utf8' })
    t.is(status, 0, stderr)
  }
  return { prefix, project, run }
}

test('the addon compiles where the paths of Node.js, node-gyp and the package have special characters', (t) => {
  const sources = ['base/crc32c.cc', 'wal/small.cc', 'os/posix_library.cc']
  const { prefix, project, run } = prepare(
    t,
    ['scripts/build-native.cjs', 'native/clustor.gypi', 'native/vendor', 'node_modules/node-addon-api'],
    {
      ...Object.fromEntries(sources.map((file) => [`native/${file}`, ''])),
      'native/sources.txt': sources.join('\n'),
      'native/base/precompiled.h': '',
      'native/binding/addon.cc': addonSource,
    },
  )
  // An installed package uses the node-gyp of npm, which is installed with Node.js.
  const nodeGyp = path.join(prefix, 'npm/node-gyp')
  cpSync(path.join(ownModules, 'node-gyp'), nodeGyp, { recursive: true })
  symlinkSync(ownModules, path.join(prefix, 'npm/node_modules'))

  run('scripts/build-native.cjs', { npm_config_node_gyp: path.join(nodeGyp, 'bin/node-gyp.js') })

  t.is(require(path.join(project, 'build/Release/clustor.node')), 42)
})
