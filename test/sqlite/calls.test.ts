import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { Node } from '../../src/index.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { connect } from './fixtures/driver.js'
import { defineNotes, init, newDirectory } from './fixtures/notes.js'

const test = ava.serial

const app = defineDatabase({
  connect,
  migrations: [init],
  commands: {
    exec: (db, sql: string) => db.exec(sql),
    later: (_db, [sql, afterMs]: [string, number], { schedule }) =>
      schedule('exec', sql, { afterMs }),
  },
  queries: { rows: (db, sql: string) => db.prepare<unknown>(sql).all() },
})

async function start(t: ExecutionContext) {
  const admin = { listen: '127.0.0.1:0' }
  const cluster = await TestCluster.start({ names: ['n1'], machines: { app }, admin })
  t.teardown(() => cluster.remove())
  const node = cluster.node('n1')
  const clustor = (...words: string[]) =>
    runInProcess([...words, '--endpoints', node.status().clientListen], {})
  const handle = await node.replicate('default', app)
  return { cluster, node, clustor, handle, ...handle }
}

test('why names a command with SQL errors, and ignores constraint violations', async (t) => {
  const { node, commands, clustor } = await start(t)
  const failThrice = async (sql: string): Promise<void> => {
    for (let count = 0; count < 3; count++) await t.throwsAsync(commands.exec(sql))
  }

  await failThrice("INSERT INTO notes VALUES (1, 'a'), (2, 'a')")
  await clustor('sql', 'default', 'SELECT typo FROM notes')
  t.deepEqual(await node.why.reasons('call-failing'), [])
  await failThrice('INSERT INTO notes (page) VALUES (1)')

  t.regex(
    (await clustor('why')).stdout.replace(/\s+/g, ' '),
    /command exec of partition default has failed in 6 of 6 calls .* no column named page/,
  )
})

test("a library's statements are counted by their text, and why names one that keeps failing", async (t) => {
  const { node, handle, clustor } = await start(t)
  const client = sqlClient(handle)

  for (let count = 1; count <= 3; count++) {
    await client.execute(`SELECT * FROM notes WHERE id IN (0${', 7'.repeat(count)})`)
    await t.throwsAsync(client.batch(['SELECT 1', `UPDATE notes SET page = 'p${count}'`]))
  }
  await (await client.transaction()).commit()

  t.regex(
    (await clustor('why')).stdout.replace(/\s+/g, ' '),
    /statement UPDATE … notes … of partition default has failed in 3 of 3 .* no such column/,
  )
  const text = (await node.registry?.metrics()) ?? ''
  const name = 'SELECT * FROM notes WHERE id IN (?, …)'
  t.true(text.includes(`calls_total{partition="default",kind="statement",name="${name}"} 3\n`))
  t.true(text.includes('clustor_transactions_total{partition="default"} 1\n'))
  t.notRegex(text, /SQL (query|batch)/)
})

test('the metrics have calls, pending timers and file sizes', async (t) => {
  const { node, commands, queries } = await start(t)

  await commands.later(['SELECT 1', 3_600_000])
  await queries.rows('SELECT 1')
  await t.throwsAsync(queries.rows('SELECT missing'))

  const text = (await node.registry?.metrics()) ?? ''
  const labels = '{partition="default",kind="query",name="rows"}'
  t.true(text.includes(`clustor_calls_total${labels} 2\n`))
  t.true(text.includes(`clustor_call_errors_total${labels} 1\n`))
  t.true(text.includes('clustor_timers_pending{partition="default"} 1\n'))
  t.regex(text, /clustor_database_file_bytes{partition="default",file="state.db"} \d/)
})

test('the channel gets each call with its slowest statement, without values', async (t) => {
  const { commands } = await start(t)
  const messages: unknown[] = []
  const listener = (message: unknown): number => messages.push(message)
  subscribe('clustor:call', listener)
  t.teardown(() => unsubscribe('clustor:call', listener))

  await commands.exec("INSERT INTO notes VALUES (7, 'ann''s')")
  await commands.later(['SELECT missing', 1])
  await until(() => messages.length === 3)

  const statement = 'INSERT INTO notes VALUES (?, ?)'
  t.like(messages[0], { partition: 'default', kind: 'command', name: 'exec', statement })
  t.like(messages[2], {
    kind: 'timer',
    name: 'exec',
    error: { message: 'no such column: missing' },
  })
})

test('neither the audit log nor the diagnostics hold a value', async (t) => {
  const { cluster, node, commands, clustor } = await start(t)
  const file = path.join(newDirectory(t), 'diagnostics.json')

  await commands.later(["SELECT json_extract('{}', 'ann@example.org')", 1])
  await until(async () => (await node.why.reasons('timer-failed')).length > 0)
  await clustor('sql', 'default', "INSERT INTO notes VALUES (1, 'ann@example.org')", '--write')
  await clustor('diagnostics', 'export', '--out', file)

  const audit = readFileSync(path.join(cluster.dataDir('n1'), 'audit.log'), 'utf8')
  const diagnostics = readFileSync(file, 'utf8')
  t.true(audit.includes('INSERT INTO notes VALUES (?, ?)'))
  t.true(diagnostics.includes('timer-failed'))
  t.notRegex(audit + diagnostics, /ann@example/)
})

test('CSV is exact and warns about formulas, unless they are escaped', async (t) => {
  const { clustor } = await start(t)
  const select = ['sql', 'default', "SELECT '=1+1' AS a, -1 AS b, '@x,y' AS c"]

  const exact = await clustor(...select, '--csv')
  const escaped = await clustor(...select, '--escape-formulas')

  t.is(exact.stdout, 'a,b,c\n=1+1,-1,"@x,y"\n')
  t.regex(exact.stderr, /--escape-formulas/)
  t.like(escaped, { stdout: `a,b,c\n'=1+1,-1,"'@x,y"\n`, stderr: '' })
  t.is((await clustor('sql', 'default', 'SELECT -1 AS a', '--csv')).stderr, '')
})

test('why knows the error with which an embedded node has exited', async (t) => {
  const { cluster } = await start(t)
  const broken = defineNotes('', [init, { name: 'next', sql: 'DROP TABLE missing' }])
  const why = async (): Promise<string> => {
    await cluster.stop('n1')
    const { stdout } = await runInProcess(['why', '--data-dir', cluster.dataDir('n1')], {})
    return stdout.replace(/\s+/g, ' ')
  }

  await cluster.stop('n1')
  const node = await cluster.open('n1', { machines: { app: broken } })
  await t.throwsAsync(node.replicate('default', broken))
  t.regex(await why(), /n1 exited at .* no such table: missing/)

  await cluster.open('n1')
  t.regex(await why(), /n1 is not running/)
})

test('why knows the error of a failed open, unless the directory was in use', async (t) => {
  const { cluster } = await start(t)
  const dataDir = cluster.dataDir('n1')
  const keysFile = path.join(dataDir, 'missing.json')
  const why = async () => (await runInProcess(['why', '--data-dir', dataDir], {})).stdout

  await t.throwsAsync(Node.open({ cluster: 'other', nodeId: '', dataDir }))
  await cluster.stop('n1')
  t.regex(await why(), /n1 is not running/)

  await t.throwsAsync(cluster.open('n1', { keysFile }))
  t.regex(await why(), /n1 exited at [^]*missing\.json/)
})

test('the values of a misquoted statement reach neither metrics nor diagnostics', async (t) => {
  const { node, handle, clustor } = await start(t)
  const file = path.join(newDirectory(t), 'diagnostics.json')
  const client = sqlClient(handle)
  await client.execute('CREATE VIRTUAL TABLE search USING fts5 (body)')
  await client.execute('UPDATE "search" SET "body" = "body" || 1')
  await client.execute('CREATE VIEW shown AS SELECT "a secret", lower("secret")')
  await client.execute(
    'CREATE TRIGGER refusing BEFORE UPDATE ON notes BEGIN SELECT RAISE(ABORT, "secret"); END',
  )

  for (const statement of [
    'INSERT INTO notes VALUES (1, "a secret")',
    "INSERT INTO notes VALUES (1, 'Ann's secret from secret')",
    "INSERT INTO notes VALUES (1, 'it's; secret; it's')",
    'INSERT INTO notes VALUES (1, secret)',
    'INSERT INTO notes VALUES (1, "unclosed secret)',
    'DELETE FROM notes WHERE rowid = `secret`',
    'SELECT "letter from secret", lower("secret") FROM notes',
    'secret',
    { sql: 'SELECT * FROM search(?)', args: ['secret:x'] },
  ]) {
    await t.throwsAsync(client.execute(statement))
    t.notRegex(JSON.stringify(await node.why.reasons('call-failing')), /secret/)
  }
  await clustor('diagnostics', 'export', '--out', file)

  const diagnostics = readFileSync(file, 'utf8')
  t.regex(diagnostics, /clustor_calls_total[^}]*INSERT … notes …/)
  t.regex(diagnostics, /SET \\+"body\\+" = \\+"body\\+" \|\| \?/)
  t.notRegex(diagnostics, /secret/)
})
