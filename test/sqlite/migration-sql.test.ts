import test from 'ava'
import type { ExecutionContext } from 'ava'

import { decodeReply } from '../../src/machine/codec/replies.js'
import { encodeTask } from '../../src/database/tasks/task-entry.js'
import { defineDatabase } from '../../src/sqlite.js'
import type { ReadonlySqlDatabase } from '../../src/sqlite.js'
import { checkMachine } from '../../src/testing.js'
import { folderWith } from '../machine/fixtures/migration-folder.js'
import { connect } from './fixtures/driver.js'
import { openDatabase, testOnBothLogs, testOnStatements } from './fixtures/lone-database.js'
import type { WithRules } from './fixtures/lone-database.js'
import { defineNotes, newDirectory } from './fixtures/notes.js'

const library = (key = ''): string => `
  CREATE TABLE authors (id INTEGER PRIMARY KEY);
  CREATE TABLE books (author REFERENCES authors ${key});
  INSERT INTO authors VALUES (1); INSERT INTO books VALUES (1);`
const rebuild = `
  CREATE TABLE new_authors (id INTEGER PRIMARY KEY, name DEFAULT 'Ann');
  INSERT INTO new_authors (id) SELECT id FROM authors;
  DROP TABLE authors; ALTER TABLE new_authors RENAME TO authors;`
const deferred = 'DEFERRABLE INITIALLY DEFERRED'
const orphan = 'INSERT INTO books VALUES (9)'
const books = 'SELECT author FROM books'

function open(t: ExecutionContext, first: string, withRules?: WithRules) {
  const replica = openDatabase(
    t,
    defineNotes('', [{ name: 'first', sql: first }]),
    newDirectory(t),
    withRules,
  )
  const migrate = (sql: string, appliedCount?: number): unknown => {
    const task = encodeTask({
      op: 'migrate',
      name: 'next',
      sql,
      checksum: sql,
      isBaseline: false,
      appliedCount,
    })
    return decodeReply(
      replica.machine.privileged('task', () => replica.apply(task)),
      'next',
    )
  }
  return { ...replica, migrate, exec: replica.commands.exec, column: replica.queries.column }
}

testOnBothLogs('a table is rebuilt as Prisma, wrangler, Diesel and sqlx write it', async (t) => {
  const forms = [
    [
      'ON DELETE CASCADE',
      `PRAGMA defer_foreign_keys=ON; PRAGMA foreign_keys=OFF; ${rebuild} PRAGMA foreign_keys=ON; PRAGMA defer_foreign_keys=OFF;`,
    ],
    ['', `PRAGMA defer_foreign_keys = true; ${rebuild}`],
    ['', rebuild],
    [deferred, rebuild],
    [
      '',
      `COMMIT; PRAGMA foreign_keys=OFF; BEGIN; ${rebuild} COMMIT; VACUUM; PRAGMA optimize; BEGIN`,
    ],
  ] as const

  for (const [key, sql] of forms) {
    const { migrate, exec, column } = open(t, library(key))
    migrate(sql)

    t.deepEqual(await column('SELECT name FROM books JOIN authors ON id = author'), ['Ann'])
    await t.throwsAsync(exec(orphan), { message: /FOREIGN KEY/ })
  }
})

testOnBothLogs(
  'a migration that leaves an orphan is rejected, however it has put off the check',
  async (t) => {
    for (const key of ['', deferred]) {
      const { migrate, column } = open(t, library(key))
      const deferring = `PRAGMA defer_foreign_keys=ON; ${orphan}`

      for (const sql of [
        orphan,
        deferring,
        `${deferring}; PRAGMA defer_foreign_keys=OFF`,
        'DROP TABLE authors',
      ])
        t.throws(() => migrate(sql), {
          code: 'ERR_MIGRATION_FAILED',
          message: /FOREIGN KEY|missing row/,
        })
      migrate(`${deferring}; INSERT INTO authors VALUES (9)`)

      t.deepEqual(await column(books), [1, 9])
    }
  },
)

testOnBothLogs('temporary objects and pragmas end with their migration', async (t, log) => {
  const { migrate, exec, column } = open(t, `${library()} CREATE VIEW shelf AS ${books}`)
  const sql = `
    PRAGMA legacy_alter_table = ON; PRAGMA user_version = 4;
    CREATE TEMP TABLE kept AS SELECT * FROM books; CREATE INDEX temp.by_author ON kept (author);
    CREATE TEMPORARY TRIGGER debut AFTER INSERT ON authors BEGIN INSERT INTO books VALUES (new.id); END;
    INSERT INTO authors SELECT author + 1 FROM kept;`

  t.throws(() => migrate(`${sql} DROP TABLE missing`), { message: /no such table: missing/ })
  t.throws(() => migrate('CREATE TEMP TABLE _clustor_header (a)'), { message: /the engine's/ })
  migrate(sql)
  await exec('INSERT INTO authors VALUES (3); ALTER TABLE books RENAME TO works')

  t.deepEqual(await column('SELECT author FROM shelf'), [1, 2])
  await t.throwsAsync(exec('DELETE FROM kept'), { message: /no such table/ })
  if (log === 'statements')
    await t.throwsAsync(exec('CREATE TEMP TABLE t (a)'), { message: /cannot use TEMP/ })
})

testOnBothLogs('a temporary table does not hide the sequences of the database', async (t, log) => {
  const counted = '(a INTEGER PRIMARY KEY AUTOINCREMENT)'
  const { migrate, exec, column } = open(t, `CREATE TABLE t ${counted}; INSERT INTO t VALUES (7)`)

  const addTemporary = () => migrate(`CREATE TEMP TABLE scratch ${counted}`)
  if (log === 'pages') addTemporary()
  else t.throws(addTemporary, { message: /cannot use AUTOINCREMENT/ })

  await exec('INSERT INTO t SELECT seq + 10 FROM sqlite_sequence')
  t.deepEqual(await column('SELECT a FROM t'), [7, 17])
})

testOnBothLogs(
  'the clock stays out of an index after a migration with a temporary table',
  async (t) => {
    const { migrate, exec } = open(
      t,
      'CREATE TABLE visits (at); CREATE INDEX days ON visits (date(at))',
    )

    migrate("CREATE TEMP TABLE old AS SELECT '2020-01-01'; INSERT INTO visits SELECT * FROM old")

    await t.throwsAsync(exec("INSERT INTO visits VALUES ('now')"), { code: 'ERR_REJECTED' })
  },
)

testOnBothLogs('deferred keys are checked at the end of each command', async (t) => {
  const { exec, column } = open(t, library(deferred))
  const plain = open(t, 'SELECT 1')
  const violation = { code: 'ERR_REJECTED', message: /FOREIGN KEY/ }

  for (const sql of [
    orphan,
    'DELETE FROM authors',
    'UPDATE authors SET id = 5',
    `${rebuild} DROP TABLE books`,
  ])
    await t.throwsAsync(exec(sql), violation)
  await exec(`${orphan}; INSERT INTO authors VALUES (9)`)
  await exec('BEGIN; DELETE FROM authors; ROLLBACK')
  await t.throwsAsync(plain.exec(library(deferred) + orphan), violation)
  await plain.exec(library(deferred))
  await t.throwsAsync(plain.exec(orphan), violation)

  t.deepEqual([await column(books), await plain.column(books)], [[1, 9], [1]])
})

test('an error names the file, the line and the statement', async (t) => {
  const text =
    '-- migrate:down\nSELECT 1;\n-- migrate:up\nSELECT 2;\n-- Why\nPRAGMA\n  writable_schema = ON;'
  const definition = defineNotes('', folderWith(t, { '1_a/up.sql': text }))

  await t.throwsAsync(
    checkMachine(definition, () => Promise.resolve()),
    { message: /1_a\/up.sql was rejected: .*\(line 6: PRAGMA writable_schema = ON\)/ },
  )
})

test('a double-quoted word that names nothing is a string only in a Prisma folder', async (t) => {
  const files = {
    '1/migration.sql': `${library()} UPDATE "books" SET "author" = "id" FROM "authors"; CREATE TABLE t (a);
    INSERT INTO "t" ("a") VALUES ("it's " || "id" || (SELECT "id" FROM "authors"))`,
  }
  const prisma = defineNotes('', folderWith(t, { ...files, 'migration_lock.toml': '' }))

  await checkMachine(prisma, async ({ queries }) =>
    t.deepEqual(await queries.column('SELECT a FROM t'), ["it's id1"]),
  )
  await t.throwsAsync(
    checkMachine(defineNotes('', folderWith(t, files)), () => Promise.resolve()),
    { message: /no such column/ },
  )
})

testOnBothLogs('a migration that was planned for another history does not run', async (t) => {
  const { migrate, column } = open(t, library())

  migrate('DELETE FROM books', 0)

  t.deepEqual(await column(books), [1])
})

testOnStatements('under the rules of version 2, a migration is refused as it was', async (t) => {
  const { migrate, column } = open(t, library(), (activation) => ({ ...activation, rules: 2 }))
  const refusals = [
    [
      'PRAGMA defer_foreign_keys=ON',
      'a state machine cannot use PRAGMA: it is not part of the replicated state',
    ],
    [
      'CREATE TEMP TABLE t (a)',
      'a state machine cannot use TEMP: it is not part of the replicated state',
    ],
    [
      library(deferred),
      'a state machine cannot use INITIALLY DEFERRED: a constraint must be checked within its command',
    ],
    [rebuild, 'FOREIGN KEY constraint failed'],
  ] as const

  for (const [sql, reason] of refusals)
    t.throws(() => migrate(sql), { message: `the migration next was rejected: ${reason}` })
  t.deepEqual(await column(books), [1])
})

testOnBothLogs('a db that is kept between calls says so', async (t) => {
  let kept: ReadonlySqlDatabase | undefined
  const read = (db: ReadonlySqlDatabase): unknown => (kept ??= db).prepare('SELECT 1').get()
  const { commands, queries } = openDatabase(
    t,
    defineDatabase({ connect, commands: { read }, queries: { read } }),
  )

  await commands.read()

  await t.throwsAsync(queries.read(), { message: /do not keep db/ })
})
