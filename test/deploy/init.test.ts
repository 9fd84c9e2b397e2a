import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { fileLayer } from '../../src/config/config-layers.js'
import { resolveNodeConfig } from '../../src/config/node-config.js'
import type { NodeOptions } from '../../src/index.js'
import { readConfig } from '../../src/node/read-config.js'
import { Credentials, filesIn } from '../../src/security/credentials.js'
import { clustor } from '../cluster/command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { assertAccepted, toolTest } from './tool.js'

const hosts = '--hosts=10.0.0.1, localhost,[FD00::3]'
const odd = `a b"c'$HOME%n`
const mounted = ['--main=app.js', '--mount=data/app.db']
const kinds = [[], ['--main=server.js'], mounted, [...mounted, '--standby']]

async function init(t: ExecutionContext, ...flags: string[]) {
  const out = path.join(temporaryDirectory(t), 'nodes')
  const { code, stdout, stderr } = await clustor(['init', 'shop', hosts, '--out', out, ...flags])
  t.is(code, 0, stderr)
  return { out, stdout, read: (file: string) => readFileSync(path.join(out, file), 'utf8') }
}

test("each folder has a valid configuration, a certificate that fits, the shared keys and not the CA's key", async (t) => {
  const { out, stdout, read } = await init(t, '--keys', `--backup-to=/mnt/${odd}`)

  for (const name of ['n1', 'n2', 'n3']) {
    const config = resolveNodeConfig([fileLayer(read(`${name}/clustor.toml`), name)])
    t.like(config, { cluster: 'shop', nodeId: name, backupTo: `/mnt/${odd}` })
    t.deepEqual(
      config.members.map(({ listen }) => listen),
      ['10.0.0.1:26021', 'localhost:26021', '[fd00::3]:26021'],
    )
    const credentials = await Credentials.open(filesIn(path.join(out, name, 'identity')), 'shop')
    t.is(credentials.misfit(name), null)
    credentials.close()
    t.is(read(`${name}/keys.json`), read('keys.json'))
    t.deepEqual(readdirSync(path.join(out, name), { recursive: true }).sort(), [
      'clustor.service',
      'clustor.toml',
      'identity',
      'identity/ca.pem',
      'identity/cert.pem',
      'identity/key.pem',
      'install.sh',
      'keys.json',
    ])
    t.not(read(`${name}/identity/key.pem`), read('ca/ca.key'))
    for (const secret of ['keys.json', 'identity/key.pem'])
      t.is(statSync(path.join(out, name, secret)).mode & 0o777, 0o600)
  }
  t.false(existsSync(path.join(out, 'haproxy.cfg')))
  t.regex(stdout, /expire in 90 days[^]*clustor security issue --ca ca/)
  t.true(stdout.startsWith(read('steps.txt')))
})

test('an embedded node gets options for Node.open', async (t) => {
  const { read } = await init(t, '--main=server.js')
  const { admin, ...options } = JSON.parse(read('n2/options.json')) as NodeOptions

  t.like(readConfig(options), { nodeId: 'n2', listen: 'localhost:26021', keysFile: null })
  t.deepEqual(admin, { listen: 'localhost:9090/probes' })
  t.regex(read('n2/clustor.service'), /^ExecStart=\S+ node \/srv\/shop\/server\.js$/m)
})

test('a mounted application has standbys behind /activez, or else a start lock and /readyz', async (t) => {
  for (const standby of [true, false]) {
    const { read } = await init(
      t,
      ...mounted,
      '--port=8080',
      ...(standby ? ['--standby', '--other-drivers'] : []),
    )
    const { application, mounts } = fileLayer(read('n1/clustor.toml'), 'n1')

    t.like(application, { standby, migratorTakesOver: standby, main: '/srv/shop/app.js' })
    t.like(mounts?.[0], {
      partition: 'shop',
      path: '/srv/shop/data/app.db',
      otherDrivers: standby,
      startLockMs: standby ? 0 : 120_000,
    })
    t.regex(read('haproxy.cfg'), standby ? /uri \/activez/ : /uri \/readyz/)
    t.regex(read('haproxy.cfg'), /server n3 \[fd00::3\]:8080\n$/)
  }
})

test('init overwrites nothing', async (t) => {
  const { out, read } = await init(t)
  const key = read('ca/ca.key')

  for (const target of [out, path.join(out, 'steps.txt')]) {
    const { stderr } = await clustor(['init', 'shop', hosts, '--out', target])
    t.regex(stderr, /overwrites nothing.*ERR_FILE_EXISTS/)
  }
  t.is(read('ca/ca.key'), key)
})

test('init names bad input, and then writes nothing', async (t) => {
  const out = path.join(temporaryDirectory(t), 'nodes')
  const cases: [string[], RegExp][] = [
    [['--hosts=10.0.0.1:26021'], /without a port/],
    [['--hosts=a,,b'], /--hosts has ""/],
    [['--hosts=0.0.0.0'], /--hosts has "0.0.0.0"/],
    [['--hosts=10.0.0.256'], /--hosts has "10.0.0.256"/],
    [['--hosts=a,b,A'], /names a twice/],
    [['--standby'], /need --mount/],
    [['--mount=app.db'], /need --main/],
    [['--main=app.js', '--mount=file:app.db'], /plain path/],
    [['--main=a.js\nUser=root'], /control characters/],
    [[...mounted, '--port=9090'], /the node's own/],
    [['--backup-to=backups'], /absolute path/],
    [['--user=a;b'], /name of an account/],
  ]

  for (const [flags, message] of cases) {
    const { code, stderr } = await clustor(['init', 'shop', hosts, '--out', out, ...flags])
    t.regex(stderr, message)
    t.is(code, 2)
  }
  t.false(existsSync(out))
})

toolTest('systemd-analyze', 'systemd and sh accept what init writes for any path', async (t) => {
  for (const kind of kinds) {
    const directory = kind.length === 0 ? [] : [`--app-dir=/srv/${odd}`]
    const { out, read } = await init(t, ...kind, ...directory, `--backup-to=/mnt/${odd}`, '--keys')
    const unit = path.join(out, 'n1/clustor.service')
    // The command is not installed here, which systemd-analyze would complain of.
    writeFileSync(unit, read('n1/clustor.service').replace('/usr/bin/clustor', process.execPath))

    t.is(assertAccepted(t, 'systemd-analyze', ['verify', '--man=no', unit]), '')
    assertAccepted(t, 'sh', ['-n', path.join(out, 'n1/install.sh')])
    if (kind.length > 0)
      t.true(read('n1/clustor.service').includes(` "/srv/a b\\"c'$$HOME%%n/`), kind.join(' '))
  }
})

toolTest('haproxy', 'HAProxy accepts what init writes', async (t) => {
  for (const kind of [mounted, [...mounted, '--standby']]) {
    const { out } = await init(t, ...kind)
    assertAccepted(t, 'haproxy', ['-c', '-f', path.join(out, 'haproxy.cfg')])
  }
})
