import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { ExecutionContext } from 'ava'

import { databaseOf } from '../../src/database/runtime/database.js'
import { integerBetween, SeededRandom } from '../../src/base/random.js'
import { ImportSource } from '../../src/cli/sql/import-source.js'
import { exportFile, importFile } from '../../src/cli/sql/transfer.js'
import { decodeReply } from '../../src/machine/codec/replies.js'
import { sqlAccess } from '../../src/database/tasks/sql-operation.js'
import { encodeTask } from '../../src/database/tasks/task-entry.js'
import { checksumOf } from '../../src/database/migrations/migration.js'
import { stepsOf } from '../../src/database/migrations/plan.js'
import { SqlService } from '../../src/node/databases/sql-service.js'
import type { Replica } from '../../src/replica/replica.js'
import { defineDatabase } from '../../src/sqlite.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { folderWith } from '../machine/fixtures/migration-folder.js'
import type { Files } from '../machine/fixtures/migration-folder.js'
import { connect } from './fixtures/driver.js'
import { openDatabase, testOnBothLogs, testOnStatements } from './fixtures/lone-database.js'
import type { WithRules } from './fixtures/lone-database.js'
import { newDirectory, notes } from './fixtures/notes.js'

const transfer = { signal: new AbortController().signal, onProgress: () => undefined }

function connectWithFold(file: string): SqliteConnection {
  const connection = connect(file)
  connection.function('fold', { deterministic: true, varargs: true }, (text: string) =>
    text.toLowerCase(),
  )
  return connection
}

function fileWith(t: ExecutionContext, sql: string): string {
  const file = path.join(newDirectory(t), 'in.db')
  const connection = connectWithFold(file)
  connection.exec(`PRAGMA foreign_keys = OFF; BEGIN; ${sql}; COMMIT`)
  connection.close()
  return file
}

/** A migrated database with the service behind `clustor sql`, but without a node. */
function open(
  t: ExecutionContext,
  files: Files,
  directory = newDirectory(t),
  withRules?: WithRules,
) {
  const definition = defineDatabase({
    connect: connectWithFold,
    migrations: folderWith(t, files),
    commands: notes.commands,
    queries: notes.queries,
  })
  const { machine, apply, commands, queries } = openDatabase(t, definition, directory, withRules)
  const read = (reader: (state: unknown, index: unknown) => unknown) =>
    Promise.resolve(reader(machine, machine.durableIndex?.()))
  const service = new SqlService({
    read,
    betweenBatches: read,
    readLocal: () => ({ value: machine }),
    propose: (entry: Uint8Array) => Promise.resolve({ result: apply(entry) }),
  } as unknown as Replica)
  const send = sqlAccess((request) => service.answer(request))
  const warnings: string[] = []
  return {
    warnings,
    machine,
    directory,
    exec: commands.exec,
    column: queries.column,
    importFrom: async (file: string) => {
      using source = ImportSource.open(file)
      await importFile(send, source, { ...transfer, onWarning: (each) => warnings.push(each) })
      for (const step of stepsOf(databaseOf(machine)!.plan))
        decodeReply(
          machine.privileged('task', () => apply(encodeTask(step))),
          step.name,
        )
    },
    exported: async () => {
      const file = path.join(newDirectory(t), 'out.db')
      await exportFile(send, file, transfer)
      return file
    },
  }
}

testOnBothLogs(
  'through random renames, merges, exports and imports, each migration runs once and in order',
  async (t) => {
    const first = 'CREATE TABLE runs (id); CREATE TABLE wide (c0)'
    const contents =
      "SELECT sql FROM sqlite_schema WHERE name = 'wide' UNION ALL SELECT id FROM runs"
    for (const seed of [1, 2, 3]) {
      const random = new SeededRandom(seed)
      const pick = (count: number): number => integerBetween(random, 0, count - 1)
      // Every deployment renames the files, often to names that other migrations have had.
      const named = (texts: readonly string[]): Files => {
        const [start, ending] = [pick(3), ['.sql', '_change.sql', '/migration.sql'][pick(3)]!]
        return Object.fromEntries(texts.map((text, at) => [`${start + at}${ending}`, text]))
      }
      const texts = [first]
      let live = open(t, named(texts))
      await live.importFrom(
        fileWith(
          t,
          `${first}; CREATE TABLE __drizzle_migrations AS SELECT '${checksumOf(first)}' AS hash`,
        ),
      )
      for (let round = 1; round <= 10; round++) {
        const place = `seed ${seed}, round ${round}`
        const added = `INSERT INTO runs VALUES (${round}); ALTER TABLE wide ADD c${round}`
        const file = pick(3) === 0 ? await live.exported() : null
        const { directory } = live
        await live.machine.close()
        if (pick(2) === 0) {
          const merged = named(texts.toSpliced(pick(texts.length), 0, added))
          t.throws(() => open(t, merged, directory), { message: /comes before/ }, place)
        }
        if (pick(3) === 0)
          await open(t, named(texts.slice(0, pick(texts.length))), directory).machine.close()
        if (pick(4) > 0) texts.push(pick(3) === 0 ? 'INSERT INTO runs VALUES (0)' : added)

        live = open(t, named(texts), file === null ? directory : undefined)
        if (file !== null) await live.importFrom(file)

        const fresh = connect(':memory:')
        fresh.exec(texts.join(';'))
        const expected = fresh
          .prepare(contents)
          .all()
          .map((row) => (row as { sql: unknown }).sql)
        fresh.close()
        t.deepEqual(await live.column(contents), expected, place)
      }
    }
  },
)

testOnBothLogs(
  'the export of a damaged database fails with an error that is not retried',
  async (t) => {
    const { directory, exported } = open(t, { '1.sql': 'CREATE TABLE a (v)' })
    rmSync(path.join(directory, 'state.db'))

    await t.throwsAsync(exported(), { code: 'ERR_SNAPSHOT_CORRUPT', message: /state\.db/ })
  },
)

testOnBothLogs(
  "a schema with the user's functions and with deferred keys is imported and exported",
  async (t) => {
    const [first, second] = [open(t, {}), open(t, {})]
    const schema = `
    CREATE TABLE users (name PRIMARY KEY CHECK (fold(name) <> 'root'), short AS (fold(name)), zone DEFAULT 'UTC');
    CREATE TABLE posts (author REFERENCES users DEFERRABLE INITIALLY DEFERRED);
    CREATE UNIQUE INDEX folded ON posts (fold(author));
    INSERT INTO posts VALUES ('Ann'); INSERT INTO users (name) VALUES ('Ann')`

    await first.importFrom(fileWith(t, schema))
    await second.importFrom(await first.exported())

    t.deepEqual(await second.column('SELECT short FROM users'), ['ann'])
    await t.throwsAsync(second.exec("INSERT INTO posts VALUES ('ANN')"), { message: /UNIQUE/ })
    await t.throwsAsync(second.exec('DELETE FROM users'), { message: /FOREIGN KEY/ })
  },
)

const search = (condition: string): string => `
  CREATE TABLE pages (body, is_public); INSERT INTO pages VALUES ('launch', 1), ('secret launch', 0);
  CREATE VIRTUAL TABLE search USING fts5(body, content=pages);
  INSERT INTO search (rowid, body) SELECT rowid, body FROM pages WHERE ${condition};
  CREATE VIRTUAL TABLE places USING rtree(id, west, east); INSERT INTO places VALUES (4, 1, 2)`
const hits = "SELECT rowid FROM search('launch') UNION ALL SELECT id FROM places WHERE west < 5"

testOnBothLogs(
  'an import keeps virtual tables as they are, and they can be written afterwards',
  async (t) => {
    const { importFrom, exec, column } = open(t, {})
    const large = "CAST(x'00ff' || zeroblob(3200000) || x'c301' AS BLOB)"

    await importFrom(
      fileWith(
        t,
        `${search('is_public')};
    CREATE VIRTUAL TABLE bare USING fts5(body, content=''); INSERT INTO bare (rowid, body) VALUES (8, 'word');
    CREATE VIRTUAL TABLE files USING fts5(data UNINDEXED); INSERT INTO files VALUES (${large})`,
      ),
    )
    await exec(
      "INSERT INTO search (rowid, body) VALUES (3, 'launch'); INSERT INTO places VALUES (5, 1, 2)",
    )

    t.deepEqual(await column(hits), [1, 3, 4, 5])
    t.deepEqual(await column("SELECT rowid FROM bare('word')"), [8])
    t.deepEqual(await column(`SELECT data = ${large} FROM files`), [1])
  },
)

testOnStatements(
  'under the rules of version 2, an index is rebuilt only if it covers its table',
  async (t) => {
    const { importFrom, column, warnings } = open(t, {}, undefined, (activation) => ({
      ...activation,
      rules: 2,
    }))

    await t.throwsAsync(importFrom(fileWith(t, search('is_public'))), { code: 'ERR_GATE_CLOSED' })
    await importFrom(fileWith(t, `${search('true')}; PRAGMA user_version = 3`))

    t.regex(warnings.join(), /user_version was not imported/)
    t.deepEqual(await column(hits), [1, 2, 4])
  },
)

testOnBothLogs('an import keeps user_version and application_id', async (t) => {
  const [version, id] = [2, -7]
  const { importFrom, exported, warnings } = open(t, {})
  const pragmas = `PRAGMA user_version = ${version}; PRAGMA application_id = ${id}`

  await importFrom(fileWith(t, `CREATE TABLE "a" ("b" CHECK ("b" > 0)); ${pragmas}`))

  const copy = connect(await exported())
  t.teardown(() => void copy.close())
  const header = copy.prepare('SELECT * FROM pragma_user_version, pragma_application_id').get()
  t.like(header, { user_version: version, application_id: id })
  t.deepEqual(warnings, [])
})

testOnBothLogs(
  'a file that was written without foreign keys is imported with warnings',
  async (t) => {
    const { importFrom, exec, column, warnings } = open(t, {})
    const schema = `
    CREATE TABLE parent (id INTEGER PRIMARY KEY, name);
    CREATE TABLE child (id REFERENCES parent DEFERRABLE INITIALLY DEFERRED); INSERT INTO child VALUES (3), (4);
    CREATE TABLE widow (id REFERENCES dropped); INSERT INTO widow VALUES (5);
    CREATE TABLE mismatch (name REFERENCES parent (name)); INSERT INTO mismatch VALUES (6)`

    await importFrom(fileWith(t, schema))
    await exec(
      'INSERT INTO parent (id) VALUES (1); INSERT INTO child VALUES (1); DELETE FROM child WHERE id = 4',
    )

    t.deepEqual(
      await column('SELECT * FROM child UNION SELECT * FROM widow UNION SELECT * FROM mismatch'),
      [1, 3, 5, 6],
    )
    t.regex(warnings.join(), /child .* parent: 2.*widow .* dropped: 1.*foreign key mismatch/)
    await t.throwsAsync(exec('INSERT INTO child VALUES (9)'), { message: /FOREIGN KEY/ })
  },
)

testOnBothLogs("an import warns of Prisma's integer dates", async (t) => {
  const { importFrom, warnings } = open(t, {})
  const schema = `CREATE TABLE _prisma_migrations (migration_name, checksum);
    CREATE TABLE Token (expires DATETIME); INSERT INTO Token VALUES (1700000000000)`

  await importFrom(fileWith(t, schema))

  t.regex(warnings.join(), /Token.*unixepoch-ms/)
})

/** Neither driver would create a schema with double-quoted strings, so its quotes are replaced in the file. */
function fileWithDoubleQuotes(t: ExecutionContext, definitions: readonly string[]): string {
  const file = fileWith(t, definitions.join(';'))
  const bytes = readFileSync(file)
  for (const sql of definitions)
    bytes.write(sql.replaceAll("+'", " '").replaceAll("'", '"'), bytes.lastIndexOf(sql))
  writeFileSync(file, bytes)
  return file
}

testOnBothLogs(
  'an import gives double-quoted strings single quotes, and leaves names alone',
  async (t) => {
    const { importFrom, exec, column, warnings } = open(t, {})
    const definitions = [
      `CREATE TABLE "job" ("state" CHECK ("state" IN ('new', 'job', '')), label AS ("fold"("state") || 'fold'))`,
      `CREATE TABLE audit ("added")`,
      `CREATE INDEX fresh ON job ("state") WHERE "state" = 'new'`,
      `CREATE INDEX misspelt ON job (+'stat')`,
      `CREATE VIEW outer_view AS SELECT "kind" || 'state' AS text FROM inner_view`,
      `CREATE VIEW inner_view AS SELECT 'kind' AS "kind", "state" AS value /* "kind" */ FROM job`,
      `CREATE TRIGGER inserted AFTER INSERT ON job WHEN new."state" = 'new' BEGIN
      INSERT INTO audit ("added") VALUES ('added'); UPDATE audit SET "added" = "added" || '!'; END`,
      `CREATE TRIGGER updated AFTER UPDATE OF state ON job BEGIN DELETE FROM inner_view WHERE value = 'job'; END`,
      `CREATE TRIGGER deleted INSTEAD OF DELETE ON inner_view BEGIN INSERT INTO audit VALUES ('gone'); END`,
    ]

    await importFrom(fileWithDoubleQuotes(t, definitions))
    await exec("INSERT INTO job VALUES ('new'); UPDATE job SET state = 'job'")

    const stored = await column(
      "SELECT replace(sql, ' +', '+') FROM sqlite_schema WHERE tbl_name NOT GLOB '?clustor*'",
    )
    t.deepEqual(stored.toSorted(), definitions.toSorted())
    t.deepEqual(await column('SELECT * FROM audit UNION ALL SELECT * FROM outer_view'), [
      'added!',
      'gone',
      'kindstate',
    ])
    t.is(warnings.filter((each) => each.includes('imported with single quotes')).length, 8)
  },
)

testOnBothLogs(
  'an import escapes quotes within strings, and keeps a view that does not compile',
  async (t) => {
    const { importFrom, column, warnings } = open(t, {})
    const schema = `CREATE VIEW said AS SELECT "it's ""so""; --" AS text; CREATE VIEW stale AS SELECT "a" FROM dropped`

    await importFrom(fileWith(t, schema))

    t.deepEqual(await column('SELECT * FROM said'), [`it's "so"; --`])
    t.regex(warnings.join(), /view stale could not be checked.*dropped/)
  },
)
