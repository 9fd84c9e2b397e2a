/** The only replica of a database has a damaged file: it is rebuilt from its own log, or salvaged. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { integerBetween, SeededRandom } from '../../src/base/random.js'
import { defineDatabase } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { told } from '../support/told.js'
import { databaseIn, patiently } from './fixtures/cluster.js'
import { connect } from './fixtures/driver.js'

const test = ava.serial

const pageBytes = 4096
const rowCount = 600
const app = defineDatabase({
  connect,
  commands: { exec: (db, sql: string) => db.exec(sql) },
  queries: { column: (db, sql: string) => db.prepare<unknown>(sql).pluck().all() },
})
/** Every twentieth row has a value of several pages. */
const fill = `
  CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v TEXT, size AS (length(v)));
  CREATE INDEX by_start ON t (substr(v, 1, 9));
  CREATE TABLE keyed (k TEXT, v, part DEFAULT 0, PRIMARY KEY (part, k COLLATE NOCASE DESC)) WITHOUT ROWID;
  CREATE TABLE users (name);
  CREATE VIEW names AS SELECT name FROM users;
  CREATE VIRTUAL TABLE texts USING fts5(body);
  WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT ${rowCount})
    INSERT INTO t (v) SELECT 'row' || i || '.' || printf('%.*c', iif(i % 20, 200, 9000), 'x') FROM s;
  INSERT INTO keyed (k, v) SELECT printf('key%04d', id), upper(substr(v, -300)) FROM t;
  INSERT INTO texts VALUES ('green tea')`
const shortLog = { segmentBytes: 128 * 1024, payloadBytesMax: 32 * 1024, logKeepBytes: 0 }

async function start(t: ExecutionContext, options: TestClusterOptions = {}) {
  const cluster = await TestCluster.start({
    names: ['n1'],
    machines: { app },
    requestTimeoutMs: 60_000,
    ...options,
  })
  t.teardown(() => cluster.remove())
  const handle = () => cluster.node('n1').replicate('default', app)
  const replica = () => cluster.node('n1').whenOpen('default')
  await (await handle()).commands.exec(fill)
  await (await replica()).snapshot()
  const dataDir = cluster.dataDir('n1')
  return { cluster, handle, replica, dataDir, file: databaseIn(dataDir) }
}

function flip(file: string, place: number | string): void {
  const bytes = readFileSync(file)
  const offset = typeof place === 'number' ? place : bytes.lastIndexOf(`${place}xxxxxxxxxxxxxxxx`)
  bytes[offset + 30]! ^= 1
  writeFileSync(file, bytes)
}

async function keysFile(t: ExecutionContext): Promise<string> {
  const file = path.join(temporaryDirectory(t), 'keys.json')
  await runInProcess(['keys', 'create', file], {})
  return file
}

const totals = "SELECT count(*) || ' ' || sum(size) FROM t UNION ALL SELECT name FROM users"
const wholeTotals = [`${rowCount} 388092`, 'late']

for (const [damage, place, isEncrypted] of [
  ['a page that the log changes', 'row301.', false],
  ['the first page', 200, false],
  ['an encrypted page', 20 * pageBytes, true],
] as const) {
  test(`a node rebuilds its database before it serves, after damage to ${damage}`, async (t) => {
    const options = isEncrypted ? { keysFile: await keysFile(t) } : {}
    const { cluster, handle, file } = await start(t, options)
    const before = readFileSync(file)
    const { commands } = await handle()
    await commands.exec(
      "UPDATE t SET v = upper(v) WHERE id = 301; INSERT INTO users VALUES ('late')",
    )
    await cluster.stop('n1')
    // As after a crash, the last write is only in the log.
    writeFileSync(file, before)
    flip(file, place)
    const damaged = readFileSync(file)

    const node = await cluster.open('n1')

    t.deepEqual(await (await handle()).queries.column(totals), wholeTotals)
    t.regex(cluster.problems.at(-1)!.message, /default is rebuilt from its own log/)
    const [aside] = await node.repairs.damagedFiles()
    t.deepEqual(readFileSync(databaseIn(aside!.directory)), damaged)
    t.is((await node.repairs.forget()).length, 1)
  })
}

for (const databaseFormat of ['checksummed', 'wal'] as const) {
  test(`a ${databaseFormat} file that is damaged while its node runs is rebuilt under the same handle`, async (t) => {
    const { cluster, handle, file } = await start(t, { databaseFormat })
    await (await handle()).commands.exec("INSERT INTO users VALUES ('late')")
    await cluster.stop('n1')
    await cluster.open('n1')
    const { queries, commands } = await handle()
    const bytes = readFileSync(file)
    const page = bytes.lastIndexOf('row301.xxxxxxxxxxxx') & -pageBytes
    writeFileSync(file, bytes.fill(0, page, page + pageBytes), { flag: 'r+' })

    t.deepEqual(await until(() => queries.column(totals), patiently), wholeTotals)

    await commands.exec('DELETE FROM users')
    t.true(cluster.problems.some(({ message }) => message.includes('is rebuilt from its own log')))
  })
}

test('a compacted log is replayed from an earlier snapshot that holds the database', async (t) => {
  const { cluster, handle, replica, file } = await start(t, shortLog)
  await (await handle()).commands.exec("INSERT INTO users VALUES ('late')")
  await (await replica()).snapshots.copy()
  await (await handle()).commands.exec('UPDATE users SET name = lower(name)')
  await (await replica()).snapshot()
  t.true((await replica()).status().firstIndex > 1)
  await cluster.stop('n1')
  flip(file, 'row301.')

  await cluster.open('n1')

  t.deepEqual(await (await handle()).queries.column(totals), wholeTotals)
})

for (const change of ['removed', 'changed']) {
  test(`a rebuild with a ${change} SQL function puts the damaged file back, whose other tables go on serving`, async (t) => {
    let answer: number | null = 42
    const withFunction = defineDatabase({
      connect(file) {
        const connection = connect(file)
        if (answer !== null)
          connection.function('answer', { deterministic: true, varargs: false }, () => answer)
        return connection
      },
      commands: { exec: (db, sql: string) => db.exec(sql) },
      queries: { column: (db, sql: string) => db.prepare<unknown>(sql).pluck().all() },
    })
    const options = { names: ['n1'], machines: { withFunction }, databaseFormat: 'wal' as const }
    await using cluster = await TestCluster.start(options)
    const handle = () => cluster.node('n1').replicate('default', withFunction)
    await (await handle()).commands.exec(fill)
    await (await cluster.node('n1').whenOpen('default')).snapshot()
    await (await handle()).commands.exec('INSERT INTO users VALUES (answer())')
    await cluster.stop('n1')
    const file = databaseIn(cluster.dataDir('n1'))
    const bytes = readFileSync(file)
    const page = bytes.lastIndexOf('row301.xxxxxxxxxxxx') & -pageBytes
    writeFileSync(file, bytes.fill(0, page, page + pageBytes))
    answer = change === 'removed' ? null : 43
    const node = await cluster.open('n1')
    const { queries } = await handle()

    await t.throwsAsync(queries.column(totals, { timeoutMs: 200 }))

    await until(() =>
      cluster.problems.some(({ message }) => message.includes('could not be rebuilt')),
    )
    t.deepEqual(await until(() => queries.column('SELECT name FROM users')), [42])
    t.deepEqual(await node.repairs.damagedFiles(), [])
  })
}

interface Salvaged {
  readonly tables: readonly { table: string; rows: number; lost: string[] }[]
  readonly problems: readonly string[]
}

const rowsOf = (file: string, sql: string): Map<unknown, unknown> => {
  const connection = connect(file)
  const rows = connection.prepare(sql).all() as { k: unknown; v: unknown }[]
  connection.close()
  return new Map(rows.map(({ k, v }) => [k, v]))
}

test('why names the salvage, which keeps the writes that only a compacted log has', async (t) => {
  const { cluster, handle, dataDir, file } = await start(t, shortLog)
  const before = readFileSync(file)
  const { commands } = await handle()
  await commands.exec('UPDATE t SET v = upper(v) WHERE id = 301')
  await commands.exec("INSERT INTO users VALUES ('late'); DELETE FROM t WHERE id = 600")
  await cluster.stop('n1')
  writeFileSync(file, before)
  flip(file, 'row301.')
  const { help } = await told('state-damaged', await cluster.open('n1'))
  const result = path.join(temporaryDirectory(t), 'salvaged.db')
  const words = /`clustor (sql salvage [^`]+)`/.exec(help)![1]!.replace('FILE', result).split(' ')
  const salvage = () => runInProcess([...words, '--data-dir', dataDir], {})
  t.regex((await salvage()).stderr, /stop it first/)
  t.deepEqual(readdirSync(path.dirname(result)), [])
  await cluster.stop('n1')

  const { stdout, stderr } = await salvage()

  const [, first, last] = /^t lacks the rows with a rowid from (\d+) to (\d+)$/m.exec(stdout) ?? []
  t.true(Number(first) <= 301 && Number(last) >= 301, stdout + stderr)
  t.deepEqual(
    [...rowsOf(result, 'SELECT id AS k FROM t ORDER BY id').keys()],
    Array.from({ length: 599 }, (_, at) => at + 1).filter(
      (id) => id < Number(first) || id > Number(last),
    ),
  )
  const checks = `
    SELECT 'check' AS k, integrity_check AS v FROM pragma_integrity_check
    UNION ALL SELECT 'view', name FROM names
    UNION ALL SELECT 'text', body FROM texts('tea')
    UNION ALL SELECT name, seq FROM sqlite_sequence
    UNION ALL SELECT name, type FROM sqlite_schema WHERE name GLOB '_clustor*' OR name = 'by_start'`
  t.deepEqual(Object.fromEntries(rowsOf(result, checks)), {
    check: 'ok',
    view: 'late',
    text: 'green tea',
    t: 600,
    by_start: 'index',
  })
})

test('a salvage reports an outdated page beside a damaged one, and reads around a damaged key', async (t) => {
  const { cluster, handle, dataDir, file } = await start(t)
  const before = readFileSync(file)
  await (await handle()).commands.exec('UPDATE t SET v = upper(v) WHERE id = 301')
  await cluster.stop('n1')
  const bytes = readFileSync(file)
  const outdated = before.lastIndexOf('row301.xxxxxxxxxxxx') & -pageBytes
  before.copy(bytes, outdated, outdated, outdated + pageBytes)
  writeFileSync(file, bytes)
  flip(file, bytes.lastIndexOf('key0305'))
  const result = path.join(temporaryDirectory(t), 'salvaged.db')

  const words = ['sql', 'salvage', 'default', result, '--data-dir', dataDir, '--json']
  const { stdout, stderr } = await runInProcess(words, {})

  const { tables, problems } = JSON.parse(stdout) as Salvaged
  t.regex(problems.join(), /Some rows may be outdated/, stderr)
  const { rows } = tables.find(({ table }) => table === 'keyed')!
  t.true(rows > rowCount - 20 && rows < rowCount, String(rows))
})

for (const isEncrypted of [false, true]) {
  test(`a salvage of random damage has only true rows, and names all others${isEncrypted ? ', with keys' : ''}`, async (t) => {
    const keys = isEncrypted ? await keysFile(t) : null
    const { cluster, dataDir, file } = await start(t, keys === null ? {} : { keysFile: keys })
    await cluster.stop('n1')
    const [intact, directory] = [readFileSync(file), temporaryDirectory(t)]
    const queries = { t: 'SELECT id AS k, v FROM t', keyed: 'SELECT k, v FROM keyed' }
    const salvage = async (name: string): Promise<Salvaged> => {
      const flags = ['--data-dir', dataDir, '--json', ...(keys === null ? [] : ['--keys', keys])]
      const words = ['sql', 'salvage', 'default', path.join(directory, name), ...flags]
      const { code, stdout, stderr } = await runInProcess(words, {})
      t.is(code, 0, stderr)
      return JSON.parse(stdout) as Salvaged
    }
    t.deepEqual((await salvage('whole')).problems, [])
    const random = new SeededRandom(isEncrypted ? 2 : 1)
    let missingCount = 0

    for (let round = 0; round < 12; round++) {
      writeFileSync(file, intact)
      // The pages after the first, up to the position page.
      for (let count = 0; count <= round % 4; count++)
        flip(file, pageBytes * integerBetween(random, 1, intact.length / pageBytes - 2))
      const { tables } = await salvage(`${round}`)

      for (const [table, sql] of Object.entries(queries)) {
        const all = rowsOf(path.join(directory, 'whole'), sql)
        const found = rowsOf(path.join(directory, `${round}`), sql)
        const { rows, lost } = tables.find((each) => each.table === table)!
        t.is(all.size, rowCount)
        t.is(found.size, rows)
        t.true([...found].every(([key, value]) => all.get(key) === value))
        t.is(lost.length > 0, found.size < all.size, `round ${round}: ${lost.join()}`)
        missingCount += all.size - found.size
      }
    }

    t.true(missingCount > 0)
  })
}
