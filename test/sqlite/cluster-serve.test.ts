import { readFileSync, writeFileSync } from 'node:fs'
import { request as requestSecurely } from 'node:https'
import path from 'node:path'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { hostedDatabases } from '../../src/cli/sql/hosted-database.js'
import { Client } from '../../src/client.js'
import { auditFileIn } from '../../src/security/audit-log.js'
import type { IdentityKind } from '../../src/security/identity.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { TestProcess, until } from '../../src/testing.js'
import { shop as certifiedShop } from '../cluster/certified-shop.js'
import { startCommand } from '../cluster/command.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { testNeeding } from '../support/needs.js'
import { connect, hasBuiltInDriver } from './fixtures/driver.js'
import { TestStream } from './fixtures/hrana.js'
import { newDirectory } from './fixtures/notes.js'

const test = ava.serial

const closed = defineDatabase({ connect })
const readable = defineDatabase({ connect, grants: { observerReads: true } })

async function start(t: ExecutionContext, machines = { closed, readable, ...hostedDatabases() }) {
  const { open, issue } = await certifiedShop(t)
  const directory = newDirectory(t)
  const node = await open({
    machines,
    subscribeNeedsGrant: true,
    dataDir: path.join(directory, 'data'),
  })
  t.teardown(() => node.close())
  await node.replicate('default', closed)
  const endpoints = [node.status().clientListen]
  const where = ['--endpoints', endpoints.join(), '--identity', await issue('admin', 'root')]
  const streamsOf = async (kind: IdentityKind) => {
    const client = await Client.connect({ endpoints, identity: await issue(kind, kind) })
    t.teardown(() => client.close())
    return async (partition: string) => new TestStream(await client.machine(partition, closed))
  }
  const sql = (...words: string[]) => runInProcess(['sql', ...words, ...where], {})
  return { node, directory, endpoints, where, issue, streamsOf, sql }
}

test('SQL needs an administrator, unless a definition or sql create grants more', async (t) => {
  const { node, directory, streamsOf, sql } = await start(t)
  await node.replicate('readable', readable)
  t.regex(
    (await sql('create', 'shared', '--client-writes')).stdout,
    /was created; writes need the role client/,
  )
  const [admin, client, observer] = [
    await streamsOf('admin'),
    await streamsOf('client'),
    await streamsOf('observer'),
  ]
  const allowed = async (open: typeof admin, partition: string): Promise<string> => {
    const attempt = async (...statements: string[]) =>
      (await open(partition)).runAll(...statements).then(
        () => 'yes',
        (error: unknown) =>
          (error as { code: string }).code === 'SQLITE_AUTH' ? 'no' : String(error),
      )
    const write = 'CREATE TABLE IF NOT EXISTS t (a)'
    return [
      await attempt('SELECT 1'),
      await attempt(write),
      await attempt('BEGIN', write, 'COMMIT'),
    ].join(' ')
  }

  t.is(await allowed(admin, 'default'), 'yes yes yes')
  t.is(await allowed(client, 'default'), 'no no no')
  t.is(await allowed(client, 'readable'), 'yes no no')
  t.is(await allowed(observer, 'readable'), 'yes no no')
  t.is(await allowed(client, 'shared'), 'yes yes yes')
  t.is(await allowed(observer, 'shared'), 'no no no')
  t.regex((await sql('create', 'shared')).stdout, /exists; writes need the role admin/)
  t.is(await allowed(client, 'shared'), 'no no no')
  t.regex((await sql('create', 'shared', '--replicas=1')).stderr, /number cannot be changed/)
  const audit = () => readFileSync(auditFileIn(path.join(directory, 'data')), 'utf8').split('\n')
  t.truthy(await until(() => audit().find((line) => /statements.*refused/.test(line))))
})

test("with subscribeNeedsGrant, a database's log needs the grant to read", async (t) => {
  const { node, endpoints, issue } = await start(t)
  await node.replicate('readable', readable)
  const tail = async (kind: IdentityKind, partition: string): Promise<unknown> => {
    const identity = await issue(kind, `${kind}-of-${partition}`)
    await using client = await Client.connect({ endpoints, identity })
    for await (const { index } of client.subscribe(partition, { from: 1 })) return index
    return null
  }

  t.truthy(await tail('admin', 'default'))
  t.truthy(await tail('observer', 'readable'))
  for (const kind of ['observer', 'client'] as const)
    await t.throwsAsync(tail(kind, 'default'), { code: 'ERR_FORBIDDEN' })
})

test('sql import makes a database without commands, and sql create says how to get a driver', async (t) => {
  const { directory, sql } = await start(t)
  const file = path.join(directory, 'old.db')
  const source = connect(file)
  source.exec("CREATE TABLE t (a); INSERT INTO t VALUES ('imported')")
  source.close()

  await sql('import', 'old', file)

  t.is((await sql('old', 'SELECT a FROM t', '--csv')).stdout, 'a\nimported\n')
  t.regex(
    (await (await start(t, { closed, readable })).sql('create', 'new')).stderr,
    /install better-sqlite3/,
  )
})

test('sql serve requires its token, and TLS beyond loopback', async (t) => {
  const { directory, where, issue, sql } = await start(t)
  const serve = async (...words: string[]): Promise<URL> => {
    const server = new TestProcess(
      startCommand(['sql', 'serve', 'default', '--listen=127.0.0.1:0', ...words, ...where]),
    )
    t.teardown(() => server.kill('SIGTERM').then(() => undefined))
    return new URL((await server.printed(/^http.*/))[0])
  }
  const [token, tokenFile] = ['a-token-of-the-user', path.join(directory, 'token')]
  writeFileSync(tokenFile, `${token}\n`)
  const identity = await issue('node', 'server')
  const tls = [
    '--tls-cert',
    path.join(identity, 'cert.pem'),
    '--tls-key',
    path.join(identity, 'key.pem'),
  ]
  const [plain, secure] = await Promise.all([serve(), serve('--token-file', tokenFile, ...tls)])
  const body = JSON.stringify({ requests: [{ type: 'execute', stmt: { sql: 'SELECT 42' } }] })
  const post = (bearer: string, padding = 0) =>
    fetch(new URL('/v2/pipeline', plain), {
      method: 'POST',
      headers: { authorization: `Bearer ${bearer}` },
      body: body.padEnd(padding),
    })
  const options = {
    ca: readFileSync(path.join(identity, 'ca.pem')),
    headers: { authorization: `Bearer ${token}` },
  }

  t.regex(await (await post(plain.searchParams.get('authToken')!)).text(), /"value":"42"/)
  t.is((await post(token)).status, 401)
  for (const mebibytes of [17, 40]) {
    const refusal = await post(plain.searchParams.get('authToken')!, mebibytes * 2 ** 20)
    t.like(await refusal.json(), { code: 'SQLITE_TOOBIG' })
  }
  t.is(secure.search, '')
  const [response] = (await once(
    requestSecurely(new URL('/v3', secure), options).end(),
    'response',
  )) as [IncomingMessage]
  t.is(response.resume().statusCode, 200)
  t.regex((await sql('serve', 'default', '--listen=0.0.0.0:0')).stderr, /add --tls-cert/)
  writeFileSync(tokenFile, 'short')
  t.regex((await sql('serve', 'default', '--token-file', tokenFile)).stderr, /at least 16/)
})

testNeeding(
  'node:sqlite, whose functions may run SQL',
  hasBuiltInDriver,
  'a caller that may only read cannot write through a function or PRAGMA optimize',
  async (t) => {
    const counting = defineDatabase({
      connect(file) {
        const connection = connect(file)
        const add = () => connection.prepare('INSERT INTO t VALUES (NULL)').run().changes
        connection.function('add_row', { deterministic: false, varargs: false }, add)
        return connection
      },
      migrations: [{ name: 'schema', sql: 'CREATE TABLE t (a UNIQUE); INSERT INTO t VALUES (1)' }],
      grants: { observerReads: true },
    })
    const { node, endpoints, issue } = await start(t, { closed, readable: counting })
    await node.replicate('readable', counting)
    await using client = await Client.connect({
      endpoints,
      identity: await issue('observer', 'eve'),
    })
    const observer = sqlClient(await client.machine('readable', counting))

    await t.throwsAsync(observer.execute('SELECT add_row()'), { code: 'SQLITE_READONLY' })
    await observer.execute('PRAGMA optimize')

    t.is((await observer.execute('SELECT * FROM t')).rows.length, 1)
    await t.throwsAsync(observer.execute('SELECT * FROM sqlite_stat1'), {
      message: /no such table/,
    })
  },
  ava.serial,
)

test('sql create waits past --timeout, says so, and ends at Ctrl-C while the nodes cannot open the database', async (t) => {
  const broken = defineDatabase({
    connect: () => {
      throw new Error('the driver is not compiled')
    },
  })
  const machines = { closed, readable, sql: broken }
  const { where } = await start(t, machines)

  const waiting = startCommand(['sql', 'create', 'late', '--timeout', '5s', ...where])
  t.teardown(() => waiting.kill('SIGKILL'))
  let notes = ''
  waiting.stderr!.on('data', (chunk) => (notes += String(chunk)))
  await until(() => notes !== '')
  t.regex(notes, /waiting for the nodes to open late/)
  waiting.kill('SIGINT')
  t.deepEqual(await once(waiting, 'exit'), [130, null])
})
