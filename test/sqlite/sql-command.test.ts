import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { checksumOf } from '../../src/database/migrations/migration.js'
import { until } from '../../src/testing.js'
import { shop as certifiedShop } from '../cluster/certified-shop.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { connect } from './fixtures/driver.js'
import { defineNotes, init, newDirectory, texts } from './fixtures/notes.js'

const test = ava.serial

const notes = defineNotes('', [init, { name: 'more', sql: 'CREATE TABLE more (a)' }])
const legacy = defineNotes('', [{ name: 'upper', sql: 'UPDATE notes SET text = upper(text)' }])

async function start(t: ExecutionContext, databaseFormat: 'auto' | 'wal' = 'auto') {
  const { open, issue } = await certifiedShop(t)
  const directory = newDirectory(t)
  const node = await open({
    machines: { notes, legacy },
    databaseFormat,
    dataDir: path.join(directory, 'data'),
  })
  t.teardown(() => node.close())
  const handle = await node.replicate('default', notes)
  const as =
    (identity: string) =>
    (...words: string[]) =>
      runInProcess(
        ['sql', ...words, '--endpoints', node.status().clientListen, '--identity', identity],
        {},
      )
  const file = (name: string, contents?: string): string => {
    const full = path.join(directory, name)
    const db = contents === undefined ? null : connect(full)
    db?.exec(contents ?? '')
    db?.close()
    return full
  }
  return {
    node,
    handle,
    file,
    sql: as(await issue('admin', 'root')),
    asOperator: as(await issue('operator', 'ops')),
  }
}

test('sql prints exact values, writes only with --write, needs an administrator and is audited', async (t) => {
  const { sql, asOperator, handle, file } = await start(t)
  const select = `SELECT 9007199254740993 AS a, 'x,"y' AS a, NULL AS n, x'00ff' AS b`
  const insert = "INSERT INTO notes VALUES (1, 'typed')"

  t.is(
    (await sql('default', select, '--csv')).stdout,
    `a,a,n,b\n9007199254740993,"x,""y",,x'00ff'\n`,
  )
  t.is(
    (await sql('default', select, '--json')).stdout,
    '[{"a":9007199254740993,"a:2":"x,\\"y","n":null,"b":{"base64":"AP8="}}]\n',
  )
  t.regex((await sql('default', 'SELECT char(27) AS control')).stdout, /control *\n \\u001b/)
  t.regex((await sql('default', insert)).stderr, /add --write/)
  t.regex((await sql('default', 'PRAGMA table_info(notes)', '--csv')).stdout, /^cid,name,type/)
  t.regex((await sql('default', `SELECT 1 AS ${'x'.repeat(5000)}`)).stderr, /split it/)
  t.regex(
    (await sql('default', `${insert}; DELETE FROM missing`, '--write')).stderr,
    /no such table/,
  )
  t.regex((await asOperator('default', select)).stderr, /ERR_FORBIDDEN/)
  t.is((await sql('default', insert, '--write')).stdout, 'rows changed: 1\n')

  t.deepEqual(await handle.queries.column(texts), ['typed'])
  t.regex(
    (await runInProcess(['audit', 'list', '--data-dir', file('data'), '--json'], {})).stdout,
    /INSERT INTO notes/,
  )
})

test('an import and an export keep every row, rowid, sequence, trigger and full-text index', async (t) => {
  const { node, sql, file } = await start(t)
  const source = file(
    'in.db',
    `${init.sql}
    ; CREATE TABLE __drizzle_migrations AS SELECT '${checksumOf(init.sql)}' AS hash;
    CREATE TABLE "a ""child" (parent REFERENCES parent, v, twice AS (parent * 2));
    CREATE TABLE parent (id INTEGER PRIMARY KEY AUTOINCREMENT, v);
    CREATE TABLE keyed (v PRIMARY KEY) WITHOUT ROWID;
    CREATE VIRTUAL TABLE own USING fts5(v);
    CREATE VIRTUAL TABLE search USING fts5(text, content=notes);
    INSERT INTO own (own, rank) VALUES ('rank', 'bm25(10.0)'), ('automerge', 8);
    CREATE VIRTUAL TABLE spoken USING fts4(v, languageid=language);
    INSERT INTO spoken (v, language) VALUES ('hej', 3);
    CREATE TRIGGER copy AFTER INSERT ON parent BEGIN INSERT INTO own VALUES (new.v); END;
    WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 3000) INSERT INTO parent (v) SELECT i FROM n;
    DELETE FROM parent WHERE id > 2990;
    INSERT INTO "a ""child" VALUES (1, 0), (1, 1.0), (1, 9223372036854775807), (2, x''), (2, ''), (2, NULL), (2, 9e999),
      (3, CAST(x'ff00' AS TEXT)), (3, 'a' || char(0) || 'b'), (3, char(65279, 128512));
    DELETE FROM "a ""child" WHERE rowid = 1;
    INSERT INTO keyed VALUES ('k'); INSERT INTO notes (rowid, text) VALUES (7, 'needle');
    INSERT INTO search (search) VALUES ('rebuild')`,
  )
  const dump = (name: string): unknown => {
    const db = connect(name)
    const queries = [
      "SELECT sql FROM sqlite_schema WHERE name NOT IN ('more', '_clustor_migrations') ORDER BY name",
      ...['"a ""child"', 'parent', 'own'].map(
        (table) => `SELECT rowid, typeof(v), hex(v) FROM ${table}`,
      ),
      ...['keyed', 'own_config', 'spoken_content', 'sqlite_sequence', "search('needle')"].map(
        (table) => `SELECT * FROM ${table}`,
      ),
    ]
    const rows = queries.map((query) => JSON.stringify(db.prepare(query).all()))
    db.close()
    return rows
  }

  t.regex(
    (await sql('import', 'notes', source)).stdout,
    /count as applied: init\n.*run next: more\n/,
  )
  t.is(await (await node.replicate('notes', notes)).version(), 2)
  t.like(await sql('export', 'notes', file('out.db')), { code: 0, stderr: '' })

  t.deepEqual(dump(file('out.db')), dump(source))
  t.regex((await sql('export', 'notes', source)).stderr, /exists/)
  t.regex((await sql('import', 'notes', source)).stderr, /already has data/)
})

test('a file that cannot be imported whole changes nothing', async (t) => {
  const { sql, handle, file } = await start(t, 'wal')
  const damaged = file('damaged.db', 'CREATE TABLE t AS SELECT 1')
  writeFileSync(damaged, readFileSync(damaged).fill(0, 4096))
  const failures: [string, RegExp][] = [
    [file('missing.db'), /ENOENT/],
    [damaged, /damaged \(|malformed/],
    [
      file('rollback.db', 'CREATE TABLE t (a UNIQUE ON CONFLICT ROLLBACK)'),
      /definition of t.*ROLLBACK/,
    ],
    [
      file(
        'hidden.db',
        'CREATE TABLE t (a); CREATE TABLE s_content (a); CREATE VIRTUAL TABLE s USING fts5(a, content=t)',
      ),
      /s_content is reserved/,
    ],
    [
      file('zone.db', "CREATE TABLE t (at DEFAULT (datetime(lower('NOW'), 'localtime')))"),
      /definition of t.*'localtime'/,
    ],
    [file('large.db', 'CREATE TABLE t AS SELECT zeroblob(2500000)'), /ERR_TOO_LARGE/],
  ]

  t.regex((await sql('import', 'default', file('large.db'))).stderr, /baseline.*none, init, more/)
  for (const [source, message] of failures) {
    t.regex((await sql('import', 'default', source, '--baseline', 'none')).stderr, message)
  }

  t.deepEqual(
    await handle.queries.column("SELECT name FROM sqlite_schema WHERE name IN ('t', 'notes')"),
    ['notes'],
  )
})

test('a page log imports any schema, and a row that exceeds a request', async (t) => {
  const { handle, sql, file } = await start(t)
  const source = file(
    'any.db',
    `CREATE TABLE t (a UNIQUE ON CONFLICT ROLLBACK, at DEFAULT (datetime('now', 'localtime')), v DEFAULT (sqlite_version()));
     INSERT INTO t (a) VALUES (1), (printf('%.*c', 5000000, 'x') || 'end'), (2)`,
  )

  const { stdout, stderr } = await sql('import', 'default', source, '--baseline', 'none')

  t.regex(stdout, /rows imported into default: 3/, stderr)
  t.deepEqual(
    await until(() =>
      handle.queries.column('SELECT length(a) || substr(a, -3) FROM t ORDER BY rowid'),
    ),
    ['11', '5000003end', '12'],
  )
  t.is((await sql('default', 'PRAGMA quick_check', '--csv')).stdout, 'quick_check\nok\n')
})

test('a migration that needs the imported tables runs after the import', async (t) => {
  const { node, sql, file } = await start(t)
  const source = file('in.db', "CREATE TABLE notes AS SELECT 'a' AS text")
  await t.throwsAsync(node.replicate('legacy', legacy), { code: 'ERR_MIGRATION_FAILED' })

  t.regex((await sql('import', 'legacy', source, '--baseline', 'none')).stdout, /run next: upper/)

  await until(async () => (await sql('legacy', texts, '--csv')).stdout === 'text\nA\n')
})

test('vacuum gives freed space back, and keeps the rowids', async (t) => {
  const { sql, handle } = await start(t)
  await handle.commands.exec('CREATE TABLE ballast AS SELECT zeroblob(3000000); DROP TABLE ballast')
  await handle.commands.exec('INSERT INTO more (rowid) VALUES (7)')

  t.regex((await sql('vacuum', 'default')).stdout, /now has [\d.]+ KiB/)

  t.deepEqual(await handle.queries.column('SELECT rowid FROM more'), [7])
})

for (const [mode, number] of [
  ['FULL', 1],
  ['INCREMENTAL', 2],
] as const) {
  test(`an import keeps auto_vacuum = ${mode}`, async (t) => {
    const { sql, handle, file } = await start(t)
    const rows = 'CREATE TABLE t AS SELECT zeroblob(500000) AS v'
    const source = file('in.db', `PRAGMA auto_vacuum = ${mode}; ${rows}`)

    const { code, stderr } = await sql('import', 'default', source, '--baseline', 'none')

    t.is(code, 0, stderr)
    await until(() => handle.commands.exec('DELETE FROM t').then(() => true))
    const state =
      'SELECT auto_vacuum, freelist_count > 0 AS free FROM pragma_auto_vacuum, pragma_freelist_count'
    t.is(
      (await sql('default', state, '--csv')).stdout,
      `auto_vacuum,free\n${number},${number - 1}\n`,
    )
  })
}

test('an import into a statement log warns that it drops auto_vacuum', async (t) => {
  const { sql, file } = await start(t, 'wal')
  const source = file('in.db', 'PRAGMA auto_vacuum = FULL; CREATE TABLE t (v)')

  const { stderr } = await sql('import', 'default', source, '--baseline', 'none')

  t.regex(stderr, /auto_vacuum = FULL was not imported/)
})
