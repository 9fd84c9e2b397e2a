import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { drizzle } from 'drizzle-orm/libsql'
import { migrate } from 'drizzle-orm/libsql/migrator'

import { sqlClient } from '../../dist/lib/sqlite.js'
import { freePortRange } from '../../dist/lib/testing.js'
import { clientKinds, cluster, createDatabase, run, scratch, served, start } from './cluster.mjs'

const kitProgram = path.join(import.meta.dirname, 'node_modules/drizzle-kit/bin.cjs')
const schemaFile = path.join(scratch, 'schema.js')
const configFile = path.join(scratch, 'kit.json')

export const writeSchema = (authorColumns) =>
  writeFileSync(
    schemaFile,
    `import { relations, sql } from 'drizzle-orm'
    import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core'
    export const authors = sqliteTable('authors', {
      id: integer().primaryKey({ autoIncrement: true }),
      joined: text().default(sql\`(CURRENT_TIMESTAMP)\`),
      ${authorColumns},
    })
    export const books = sqliteTable('books', {
      id: integer().primaryKey(),
      author: integer().references(() => authors.id, { onDelete: 'cascade' }),
    })
    export const ofAuthors = relations(authors, ({ many }) => ({ books: many(books) }))
    export const ofBooks = relations(books, ({ one }) => ({
      writer: one(authors, { fields: [books.author], references: [authors.id] }),
    }))`,
  )

/** drizzle-kit takes only relative folders. */
function configure(dbCredentials, folder) {
  const out = path.relative('.', path.join(scratch, folder))
  writeFileSync(
    configFile,
    JSON.stringify({ dialect: 'turso', schema: schemaFile, out, dbCredentials }),
  )
  return out
}

/** The dialect `turso` would change a column with SQL that only libSQL has. */
export function configurePush({ url, authToken }) {
  const dbCredentials = { url: `${url}/clients/kit/?authToken=${authToken}` }
  const out = path.relative('.', path.join(scratch, 'pulled'))
  writeFileSync(
    configFile,
    JSON.stringify({ dialect: 'sqlite', schema: schemaFile, out, dbCredentials }),
  )
}

export const kit = (verb) => run(kitProgram, [verb, `--config=${configFile}`])

for (const kind of clientKinds) test(`Drizzle with ${kind}`, (t) => testDrizzle(t, kind))

async function testDrizzle(t, kind) {
  const { config, client, valueOf } = await served('drizzle', kind)
  const migrationsFolder = configure(config, `migrations-${clientKinds.indexOf(kind)}`)
  writeSchema('name: text()')
  const schema = await import(schemaFile)
  const db = drizzle({ client, schema })
  const migrateTo = async (columns) => {
    writeSchema(columns)
    await kit('generate')
    await migrate(db, { migrationsFolder })
  }

  await t.test('the migrator', async () => {
    await migrateTo('name: text()')
    assert.equal(await valueOf('SELECT count(*) FROM __drizzle_migrations'), 1)
  })
  await t.test('nested transactions', async () => {
    const seen = await db.transaction(async (tx) => {
      const [author] = await tx.insert(schema.authors).values({ name: 'Ada' }).returning()
      const undone = tx.transaction(async (inner) => {
        await inner.insert(schema.books).values({ author: author.id })
        inner.rollback()
      })
      await assert.rejects(undone, /Rollback/)
      // CURRENT_TIMESTAMP moves on meanwhile.
      await pause(1_100)
      await tx.insert(schema.books).values({ author: author.id })
      return author
    })
    assert.deepEqual(await db.select().from(schema.authors), [seen])
  })
  await t.test('a batch with a relational query', async () => {
    const [[author]] = await db.batch([db.query.authors.findMany({ with: { books: true } })])
    assert.equal(author.books.length, 1)
  })
  await t.test('the migrator rebuilds a table and keeps its children', async () => {
    writeFileSync(
      configFile,
      JSON.stringify({ dialect: 'sqlite', schema: schemaFile, out: migrationsFolder }),
    )
    await migrateTo("name: text().notNull().default('')")
    assert.equal(
      await valueOf(`SELECT "notnull" FROM pragma_table_info('authors') WHERE name = 'name'`),
      1,
    )
    assert.equal(await valueOf('SELECT count(*) FROM books'), 1)
  })
  // drizzle-kit connects by itself.
  if (kind === 'sqlClient') return
  await t.test('drizzle-kit push', async () => {
    configurePush(config)
    writeSchema("name: text().notNull().default(''), born: integer()")
    assert.match(await kit('push'), /Changes applied/)
    assert.equal(await valueOf('SELECT born FROM authors'), null)
  })
  await t.test('drizzle-kit pull', async () => assert.match(await kit('pull'), /2 +tables fetched/))
}

test("under a lock, three of Drizzle's migrators apply a migration once", async () => {
  const client = sqlClient(await createDatabase('migrators'))
  const migrationsFolder = path.join(scratch, 'cents')
  const journal = { entries: [{ tag: 'cents', when: 1 }] }
  mkdirSync(path.join(migrationsFolder, 'meta'), { recursive: true })
  writeFileSync(path.join(migrationsFolder, 'meta/_journal.json'), JSON.stringify(journal))
  writeFileSync(path.join(migrationsFolder, 'cents.sql'), 'UPDATE price SET amount = amount * 100')
  await client.execute('CREATE TABLE price AS SELECT 5 AS amount')
  const migrator = () => migrate(drizzle({ client }), { migrationsFolder })

  await Promise.all([1, 2, 3].map(() => cluster.withLock('migrate', migrator)))

  assert.equal((await client.execute('SELECT amount FROM price')).rows[0].amount, 500)
})

/** @returns a function that runs SQL through the server of `drizzle-kit studio`. */
export async function startStudio() {
  const port = await freePortRange(1)
  const words = ['studio', `--config=${configFile}`, '--host=127.0.0.1', `--port=${port}`]
  await start(kitProgram, words, { pattern: /up and running/ })
  const headers = { 'content-type': 'application/json' }
  return async (sql) => {
    const body = JSON.stringify({ type: 'proxy', data: { sql, method: 'all' } })
    return (await fetch(`http://127.0.0.1:${port}`, { method: 'POST', headers, body })).text()
  }
}
