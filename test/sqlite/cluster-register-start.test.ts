/** Who may start under `clustor/register`, and what `why` says about a start that waits or was refused. */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { clustor, environmentOf, untilOutput } from '../cluster/command.js'
import { connect } from './fixtures/driver.js'
import { MountedCluster, registerUrl } from './fixtures/mounted-cluster.js'

const test = ava.serial

const opening = `import { connect } from '${new URL('fixtures/driver.js', import.meta.url).href}'
  const db = connect('app.db')\n`

async function prepare(t: ExecutionContext, names: string[], scripts: Record<string, string>) {
  const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names }))
  for (const name of names)
    for (const [file, text] of Object.entries(scripts))
      writeFileSync(cluster.homeOf(name, file), text)
  const run = (words: string[], environment = {}) =>
    spawnSync(process.execPath, words, {
      cwd: cluster.homeOf('n1'),
      env: {
        ...environmentOf({ environment: { NODE_OPTIONS: `--import ${registerUrl}` } }),
        CLUSTOR_PREBUILD: process.env['CLUSTOR_PREBUILD'],
        ...environment,
      },
      encoding: 'utf8',
      timeout: 120_000,
    })
  const why = (name: string) =>
    clustor(['why'], { environment: { CLUSTOR_CONFIG: cluster.homeOf(name, 'clustor.toml') } })
  return { cluster, run, why }
}

test('with main, a launcher and a health check leave the node to the application or its migrator', async (t) => {
  const { cluster, run } = await prepare(t, ['n1'], {
    'launch.cjs': `process.exitCode = require('node:child_process').spawnSync(process.execPath, process.argv.slice(2), { stdio: 'inherit' }).status`,
    'migrate.mjs': `${opening} db.exec('CREATE TABLE a AS SELECT 42 AS v')`,
    'app.mjs': `${opening} console.log(db.prepare('SELECT v FROM a').get().v)
      if (process.argv[2] === 'stay') setInterval(() => undefined, 1000)`,
  })
  cluster.configure('n1', { main: 'app.mjs' })

  // The error of a wrong script does not depend on the placeholder, which no start has written yet.
  t.regex(run(['migrate.mjs']).stderr, /app\.db is a mount .* runs \S+migrate\.mjs, and main is/)
  t.false(existsSync(cluster.homeOf('n1', 'app.db')))
  const migrator = { CLUSTOR_MIGRATOR: 'migrate.mjs' }
  t.like(run(['launch.cjs', 'migrate.mjs'], migrator), { status: 0 })
  t.like(run(['launch.cjs', 'app.mjs']), { status: 0, stdout: '42\n' })

  await cluster.register('n1', 'app.mjs', 'stay').printed(/42/)
  t.like(run(['--eval', '"a health check"']), { status: 0, stderr: '' })
  t.regex(run(['migrate.mjs'], migrator).stderr, /ERR_LOCKED[^]*stop this node's application/)
  cluster.configure('n1')
  const check = run(['--eval', '"a health check"'])
  t.is(check.status, 1)
  t.regex(check.stderr, /ERR_LOCKED[^]*set main/)
})

test('why shows a refused start, and advises starting the application', async (t) => {
  const { cluster, run, why } = await prepare(t, ['n1'], { 'app.mjs': '' })
  cluster.configure('n1', { main: 'app.mjs' })
  t.is(run(['app.mjs']).status, 0)
  const file = cluster.homeOf('n1', 'app.db')
  rmSync(file)
  const shipped = connect(file)
  shipped.exec('CREATE TABLE a (v)')
  shipped.close()

  t.is(run(['app.mjs']).status, 1)

  const { stdout } = await why('n1')
  t.regex(stdout, /n1 exited at .*app\.db exists.*ERR_FILE_EXISTS/)
  t.regex(stdout, /start the application of n1 .*node --import clustor\/register app\.mjs/)
  t.notRegex(stdout, /clustor start/)
  rmSync(file)
  t.is(run(['app.mjs']).status, 0)
  t.regex((await why('n1')).stdout, /n1 is not running/)
})

test('with readyUrl, the start lock outlasts an early listen, and why names its holder', async (t) => {
  const { cluster, why } = await prepare(t, ['n1', 'n2'], {
    'app.mjs': `(await import('node:net')).createServer().listen(0, '127.0.0.1', () => console.log('up'))`,
  })
  let status = 503
  const server = createServer((_, response) => response.writeHead(status).end())
  t.teardown(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const readyUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}/ready`
  for (const name of cluster.names)
    cluster.configure(name, { mount: { startLockMs: '1h', readyUrl } })
  const start = (name: string) => ({ name, app: cluster.register(name, 'app.mjs') })
  const all = cluster.names.map(start)
  const first = await Promise.any(all.map((each) => each.app.printed(/up/).then(() => each)))
  const second = all.find((each) => each !== first)!

  await untilOutput(
    () => why(second.name),
    new RegExp(
      `on ${second.name} has not begun, .* held by ${first.name} \\(.* pid ${first.app.child.pid}\\) for at most 3\\d{3} s more`,
    ),
    /held by n\d for at most 3\d{3} s more, because \S+\/ready answers 503/,
  )

  t.is(second.app.stdout, '')
  status = 200
  await second.app.printed(/up/)
})
