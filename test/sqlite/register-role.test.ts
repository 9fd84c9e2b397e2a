/** Which process with `clustor/register` runs the node, and the settings that decide it. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'

import { readApplicationFile } from '../../src/cli/config-file.js'
import { isTool, roleOf, scriptOf, takenVariable } from '../../src/cli/register/process-role.js'
import { describeHolder } from '../../src/cli/register/start-lock.js'
import { splitApplicationSettings } from '../../src/config/application.js'
import { fileLayer } from '../../src/config/config-layers.js'
import { resolveNodeConfig } from '../../src/config/node-config.js'

const root = mkdtempSync(join(tmpdir(), 'clustor-role-'))
const at = (name: string): string => join(root, name)
test.after.always(() => rmSync(root, { recursive: true }))
for (const name of ['server.js', 'migrate.js']) writeFileSync(at(name), '')
writeFileSync(at('package.json'), '{ "main": "server.js" }')

function kindOf(script: string | null, main: string | null, environment = {}): string {
  const absolute = (name: string | null) => (name === null ? null : at(name))
  return roleOf({ script: absolute(script), main: absolute(main), environment, dataDir: '/data' })
    .kind
}

test('with main, only that script is the application, however it is spelt', (t) => {
  mkdirSync(at('bin'))
  symlinkSync(at('server.js'), at('bin/serve'))
  for (const script of ['server.js', 'server', '.', 'bin/serve']) {
    t.is(kindOf(script, 'server.js'), 'application', script)
    t.is(kindOf('server.js', script), 'application', script)
  }
  t.is(kindOf('migrate.js', 'server.js'), 'bystander')
  t.is(kindOf(null, 'server.js'), 'bystander')
  t.is(kindOf(null, null), 'application')
})

test('a child of the application is a bystander, unless it has another data directory', (t) => {
  t.is(kindOf('server.js', 'server.js', { [takenVariable]: '/data' }), 'bystander')
  t.is(kindOf('server.js', 'server.js', { [takenVariable]: '/other' }), 'application')
})

test('CLUSTOR_MIGRATOR names a migrator, and not its launcher', (t) => {
  const environment = { CLUSTOR_MIGRATOR: at('migrate.js') }
  for (const main of [null, 'server.js', 'migrate.js']) {
    t.is(kindOf('migrate.js', main, environment), 'migrator')
    t.is(kindOf('cross-env.js', main, environment), 'bystander')
  }
  t.is(kindOf('server.js', 'server.js', environment), 'application')
})

test("the script is the one that pm2's container loads, and no argument of --eval", (t) => {
  const environment = { pm_exec_path: at('server.js') }
  t.is(scriptOf(['node', at('pm2/lib/ProcessContainerFork.js')], environment), at('server.js'))
  t.is(scriptOf(['node', at('job.js')], environment), at('job.js'))
  t.is(scriptOf(['node', 'server.js'], {}), null)
  t.true(isTool(at('node_modules/clustor/dist/src/cli/main.js')))
  t.false(isTool(at('dist/src/cli/main.js')))
})

test('the environment overrides main, and a bystander needs no settings of the node', (t) => {
  const CLUSTOR_CONFIG = at('clustor.toml')
  writeFileSync(CLUSTOR_CONFIG, 'main = "a.js"\njoin = ["n1:1"]\n[mounts.shop]\npath = "app.db"')
  const file = readApplicationFile({ CLUSTOR_CONFIG })
  t.like(file, { main: 'a.js', dataDir: 'clustor-data' })
  t.throws(() => file?.resolve(), { message: /nodeId is missing/ })
  t.like(readApplicationFile({ CLUSTOR_CONFIG, CLUSTOR_MAIN: 'b.js' }), { main: 'b.js' })
})

test('a wrong main or readyUrl is refused with its remedy', (t) => {
  const mount = '[mounts.shop]\npath = "app.db"\n'
  const refusals: [string, RegExp][] = [
    [`main = 1\n${mount}`, /main in f:1 must be the path/],
    [`${mount}main = "a.js"`, /main of .* belongs at the top/],
    [`${mount}[options]\nmain = "a.js"`, /main in .* belongs at the top/],
    [`${mount}readyUrl = "http://a/"`, /needs startLockMs/],
    [`${mount}startLockMs = 1\nreadyUrl = "localhost:80"`, /must be a URL/],
    [`${mount}readyURL = "http://a/"`, /did you mean readyUrl/],
  ]
  for (const [text, message] of refusals)
    t.throws(() => resolveNodeConfig([fileLayer(text, 'f')]), { message })
})

test('the holder of a start lock is described with the time that it has left', (t) => {
  const value = `n1 (host pid 7) until ${new Date(90_500).toISOString()}`
  t.is(describeHolder(value, 0), 'n1 (host pid 7) for at most 91 s more')
  t.is(describeHolder(value, 100_000), 'n1 (host pid 7), whose time is up')
  t.is(describeHolder('host pid 7', 0), 'host pid 7')
})

test('migratorTakesOver is a flag, and needs standby', (t) => {
  const read = (settings: Record<string, unknown>): boolean =>
    splitApplicationSettings(settings, () => 'clustor.toml').application.migratorTakesOver

  t.false(read({ standby: true }))
  t.true(read({ standby: true, migratorTakesOver: true }))
  t.throws(() => read({ migratorTakesOver: true }), { message: /needs standby = true/ })
  t.throws(() => read({ standby: true, migratorTakesOver: 'yes' }), { message: /true or false/ })
})
