import { test } from '../sim/world/virtual-test.js'

import { HranaServer } from '../../src/database/hrana/hrana-server.js'
import { libsql } from '../../src/sqlite.js'
import { tuningPragmas } from '../../src/sqlite/driver/sql-statements.js'
import { partitionOf } from './fixtures/hrana.js'
import { sqlCluster } from './fixtures/sql-cluster.js'

const integer = (value: string) => ({ type: 'integer', value })
const rebuild = `
  CREATE TABLE rebuilt (id INTEGER PRIMARY KEY, v NOT NULL);
  INSERT INTO rebuilt SELECT * FROM a;
  DROP TABLE a;
  ALTER TABLE rebuilt RENAME TO a;`

test('values keep their types, and parameters are bound by number and by name', async (t) => {
  const stream = (await sqlCluster(t)).open()
  const execute = (stmt: object) => stream.send({ type: 'execute', stmt })
  const args = [
    integer('-9223372036854775808'),
    { type: 'float', value: 2 },
    { type: 'text', value: 'é😀\'"' },
    { type: 'blob', base64: '' },
    { type: 'null' },
  ]
  const named_args = [{ name: 'v', value: integer('7') }]

  t.like(await execute({ sql: 'SELECT ?, ?, ?, ?, ?', args }), { rows: [args] })
  t.like(await execute({ sql: 'SELECT ?3, ?1', args: args.slice(0, 3) }), {
    rows: [[args[2], args[0]]],
  })
  t.like(await execute({ sql: 'INSERT INTO a VALUES (5, :v) RETURNING id', named_args }), {
    cols: [{ name: 'id' }],
    rows: [[integer('5')]],
    affected_row_count: 1,
    last_insert_rowid: '5',
  })
  t.is(await stream.run('SELECT 1e999, -1e999'), 'Infinity,-Infinity')
  t.like(
    await stream.send({ type: 'describe', sql: 'DELETE FROM a WHERE v IN (?, :v) RETURNING v' }),
    {
      params: [{ name: null }, { name: ':v' }],
      cols: [{ name: 'v' }],
      is_readonly: false,
    },
  )
  t.is(await stream.run('SELECT v FROM a'), '7')
  await t.throwsAsync(execute({ sql: 'SELECT ?, ?', args: [args[0]] }), {
    message: /2 has no value/,
  })
  await t.throwsAsync(execute({ sql: 'SELECT ?', args }), { message: /1 parameters, and got 5/ })
  await t.throwsAsync(stream.run('SELECT 1; SELECT 2'), { message: /several statements/ })
})

test('a batch follows its conditions, and a failed script leaves no part of its transaction', async (t) => {
  const { open, handle, assertEqualReplicas } = await sqlCluster(t)
  const stream = open()
  const counts = handle.live.count()
  const ok = (step: number) => ({ type: 'ok', step })
  const batch = (second: string) => ({
    steps: [
      { stmt: { sql: 'BEGIN IMMEDIATE' } },
      { stmt: { sql: "INSERT INTO a (v) VALUES ('x')" }, condition: ok(0) },
      { stmt: { sql: `INSERT INTO a (v) VALUES ('${second}')` }, condition: ok(1) },
      { stmt: { sql: 'COMMIT' }, condition: ok(2) },
      { stmt: { sql: 'ROLLBACK' }, condition: { type: 'not', cond: { type: 'is_autocommit' } } },
    ],
  })
  await counts.next()

  t.like(await stream.send({ type: 'batch', batch: batch('x') }), {
    step_errors: [null, null, { code: 'SQLITE_CONSTRAINT' }, null, null],
  })
  await stream.send({ type: 'batch', batch: batch('y') })
  await t.throwsAsync(stream.script('BEGIN; DELETE FROM a; DELETE FROM missing; COMMIT'), {
    message: /no such table/,
  })
  await t.throwsAsync(stream.run('DELETE FROM a'), { code: 'SQLITE_ABORT' })
  await stream.run('ROLLBACK')
  await t.throwsAsync(stream.run('INSERT INTO late VALUES (99)'), { code: 'SQLITE_CONSTRAINT' })

  t.is(await stream.run('SELECT v FROM a'), 'x,y')
  t.is((await counts.next()).value, 2)
  await counts.return()
  await assertEqualReplicas()
})

test('a batch that fails as a whole has no error for a step that depends on a failed one', async (t) => {
  const stream = (await sqlCluster(t, { log: 'statements' })).open()
  const send = async (...texts: string[]) => {
    const steps = texts.map((sql, at) => ({
      stmt: { sql },
      condition: at === 0 ? null : { type: 'ok', step: at - 1 },
    }))
    const batch = { steps: [...steps, { stmt: { sql: 'SELECT 1' } }] }
    const result = await stream.send({ type: 'batch', batch })
    const errors = (result as { step_errors: ({ code: string } | null)[] }).step_errors
    return errors.map((error) => error?.code ?? null)
  }
  const [violated, tooBig] = ['SQLITE_CONSTRAINT', 'SQLITE_TOOBIG']
  const large = `INSERT INTO a VALUES (1, '${'x'.repeat(200_000)}')`

  t.deepEqual(await send('BEGIN', 'INSERT INTO late VALUES (9)', 'COMMIT'), [
    violated,
    null,
    null,
    violated,
  ])
  await stream.run('BEGIN')
  t.deepEqual(await send(large, 'SELECT 2'), [tooBig, null, tooBig])
  t.deepEqual(await send('SELECT 2', 'SELECT 3'), [tooBig, null, tooBig])
})

test('each write applies once through a failover', async (t) => {
  const { open, cluster, leader } = await sqlCluster(t)

  const writes = Array.from({ length: 40 }, () => open().run('INSERT INTO a VALUES (NULL, NULL)'))
  await writes[0]
  await cluster.stop(leader)
  await Promise.all(writes)

  t.is(await open().run('SELECT count(*) FROM a'), '40')
})

test("introspection shows the user's tables and none of the engine's", async (t) => {
  const stream = (await sqlCluster(t)).open()

  for (const sql of [
    "SELECT name FROM sqlite_master WHERE type = 'table'",
    `SELECT m.name FROM main."sqlite_schema" AS m WHERE type = 'table' ORDER BY rowid`,
    "WITH t AS (SELECT * FROM sqlite_master) SELECT name FROM t WHERE type = 'table'",
    "SELECT name FROM pragma_table_list WHERE name NOT LIKE 'sqlite%' ORDER BY name",
    "SELECT t.name FROM main.pragma_table_list( )t WHERE name NOT LIKE 'sqlite%' ORDER BY name",
  ])
    t.is(await stream.run(sql), 'a,child,late', sql)
  t.regex(await stream.run('PRAGMA main.table_info("a")'), /^0,id,INTEGER,.*,1,v,/)
  t.is(await stream.run('PRAGMA journal_mode = WAL'), 'wal')
  await t.throwsAsync(stream.run('PRAGMA writable_schema = ON'), { message: /not available/ })
  await t.throwsAsync(stream.run('DELETE FROM _clustor_records'), { message: /the engine's/ })
})

for (const log of ['pages', 'statements'] as const)
  test(`a table rebuild keeps child rows with foreign keys off, and is refused with them on, in a log of ${log}`, async (t) => {
    const { open, assertEqualReplicas } = await sqlCluster(t, { log })
    const stream = open()
    await stream.script("INSERT INTO a VALUES (1, 'x'); INSERT INTO child VALUES (1)")

    await t.throwsAsync(open().script(`BEGIN; ${rebuild} COMMIT`), { message: /rows of child/ })
    await stream.script(
      `PRAGMA defer_foreign_keys=ON; PRAGMA foreign_keys=OFF; ${rebuild} PRAGMA foreign_keys=ON`,
    )
    await stream.runAll('PRAGMA foreign_keys = 0', 'BEGIN', ...rebuild.split(';'), 'COMMIT')
    t.is(await stream.run('PRAGMA foreign_keys'), '0')
    if (log === 'statements')
      await t.throwsAsync(stream.run('DELETE FROM a'), {
        code: 'SQLITE_CONSTRAINT',
        message: /a row of child/,
      })

    t.is(await stream.run('SELECT count(*) FROM child JOIN a ON a = id'), '1')
    await stream.runAll('PRAGMA foreign_keys = ON', 'DELETE FROM a')
    t.is(await stream.run('SELECT count(*) FROM child'), '0')
    await assertEqualReplicas()
  })

test("no spelling reaches the engine's tables, or the node's files and memory", async (t) => {
  const stream = (await sqlCluster(t)).open()
  await stream.run(
    "CREATE VIRTUAL TABLE p USING fts5(file, content='pragma_database_list', content_rowid='seq')",
  )

  for (const sql of [
    "SELECT * FROM '_clustor_header'",
    "SELECT file FROM 'pragma_database_list'",
    "SELECT fts3_tokenizer('simple')",
    'SELECT sql FROM sqlite_stmt',
    'INSERT INTO a (v) SELECT file FROM p WHERE rowid = 0',
  ]) {
    const refused = { message: /cannot use|no such (table|function)|readonly/ }
    await t.throwsAsync(stream.run(sql), refused, sql)
    await stream.run('BEGIN READONLY')
    await t.throwsAsync(stream.run(sql), refused, sql)
    await stream.runAll('ROLLBACK', 'BEGIN')
    await t.throwsAsync(stream.run(sql), refused, sql)
    await stream.run('ROLLBACK')
  }
  t.is(await stream.run('PRAGMA database_list'), '0,main,')
})

for (const log of ['pages', 'statements'] as const) {
  test(`every pragma that tunes the file is accepted, in a log of ${log}`, async (t) => {
    const stream = (await sqlCluster(t, { log })).open()
    const pragmas = [...tuningPragmas].flatMap((name) => [`PRAGMA ${name}`, `PRAGMA ${name} = 1`])

    await stream.runAll(...pragmas, 'BEGIN', ...pragmas, 'COMMIT')

    t.is(await stream.run('PRAGMA page_size'), '1024')
  })
}

test('a database that logs statements keeps its own rules', async (t) => {
  const { open, assertEqualReplicas } = await sqlCluster(t, { log: 'statements' })
  const stream = open()

  for (const sql of [
    'PRAGMA user_version = 1',
    'PRAGMA recursive_triggers = ON',
    'PRAGMA defer_foreign_keys = ON',
    'CREATE TEMP TABLE scratch (a)',
    "INSERT OR ROLLBACK INTO a VALUES (1, 'x')",
    'INSERT INTO a VALUES (1, sqlite_version())',
  ])
    await t.throwsAsync(stream.run(sql), { message: /not available|cannot use/ }, sql)
  await stream.runAll('BEGIN', 'PRAGMA synchronous', "INSERT INTO a VALUES (7, 'x')", 'COMMIT')

  t.is(await stream.run('SELECT last_insert_rowid(), changes()'), '7,1')
  await stream.run('INSERT INTO a VALUES (8, last_insert_rowid() || changes())')
  t.is(await stream.run('SELECT v FROM a WHERE id = 8'), '01')
  await assertEqualReplicas()
})

test('a NUL character cannot cut a statement short', async (t) => {
  const stream = (await sqlCluster(t)).open()
  await stream.script("INSERT INTO a VALUES (1, 'x'); INSERT INTO child VALUES (1)")

  for (const sql of ['DELETE FROM a \0 WHERE id = 2', 'DROP TABLE a\0b']) {
    await t.throwsAsync(stream.run(sql), { message: /NUL character/ })
    await t.throwsAsync(stream.script(sql), { message: /NUL character/ })
  }

  t.is(await stream.run('SELECT count(*) FROM child'), '1')
})

test('a result may exceed a frame, and whatever exceeds a limit is refused', async (t) => {
  const { open, openRemote, handle } = await sqlCluster(t)
  const stream = open()
  const rows = (count: number) =>
    `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count}) SELECT hex(zeroblob(500000)) FROM n`
  const server = new HranaServer(partitionOf(handle))
  const post = async (body: string) => (await server.answer('POST', '/v2/pipeline', body)).status

  await stream.run('BEGIN')
  t.is((await stream.run(rows(5))).length, 5_000_004)
  await t.throwsAsync(stream.run(rows(-1)), { code: 'SQLITE_TOOBIG' })
  await stream.run('COMMIT')
  await stream.run(`INSERT INTO a VALUES (1, '${'x'.repeat(200_000)}') RETURNING v`)
  t.is(
    await openRemote().run(
      `INSERT INTO a VALUES (2, length('${'x'.repeat(2 ** 22)}')) RETURNING v`,
    ),
    String(2 ** 22),
  )
  t.is(await post(' '.repeat(17 * 2 ** 20)), 413)
  for (const body of ['{', '{"requests":[{"type":"execute"}]}', '{"baton":"old","requests":[]}'])
    t.is(await post(body), 400)
  const storing = '{"requests":[{"type":"store_sql","sql_id":1,"sql":"SELECT 1"}]}'
  for (let count = 0; count < 4_096; count++) await post(storing)
  t.is(await post('{"requests":[]}'), 503)
  t.throws(() => libsql({} as never), { code: 'ERR_INVALID_ARGUMENT' })
})

test('a cursor gives the outcome of each step as lines', async (t) => {
  const server = new HranaServer(partitionOf((await sqlCluster(t)).handle))
  const batch = { steps: [{ stmt: { sql: 'VALUES (1), (2)' } }, { stmt: { sql: 'nonsense' } }] }

  const { body } = await server.answer('POST', '/v3/cursor', JSON.stringify({ baton: null, batch }))

  const lines = String(body)
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { type?: string })
  t.deepEqual(
    lines.map(({ type }) => type),
    [undefined, 'step_begin', 'row', 'row', 'step_end', 'step_error'],
  )
})
