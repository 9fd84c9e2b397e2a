import { randomUUID } from 'node:crypto'
import test from 'ava'
import type Database from 'better-sqlite3'
import { eq, relations } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/better-sqlite3'
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core'

import { defineMachine } from '../../src/index.js'
import { defineDatabase, sqlite } from '../../src/sqlite.js'
import { checkMachine } from '../../src/testing.js'
import { connect as connectEither } from './fixtures/driver.js'

/** `db` has the same methods with either driver. */
const connect = connectEither as (path: string) => Database.Database

const users = sqliteTable('users', { id: integer().primaryKey(), name: text().notNull() })
const posts = sqliteTable('posts', {
  id: text().primaryKey().$defaultFn(randomUUID),
  author: integer().notNull(),
  at: integer({ mode: 'timestamp_ms' }).notNull(),
})
const schema = {
  users,
  posts,
  ofUsers: relations(users, ({ many }) => ({ posts: many(posts) })),
  ofPosts: relations(posts, ({ one }) => ({
    user: one(users, { fields: [posts.author], references: [users.id] }),
  })),
}
const sql = `
  CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT NOT NULL);--> statement-breakpoint
  CREATE TABLE posts (id TEXT PRIMARY KEY, author INTEGER NOT NULL REFERENCES users, at INTEGER NOT NULL)`

test('Drizzle joins, relates, returns and nests transactions', async (t) => {
  const blog = defineDatabase({
    connect,
    migrations: [{ name: 'init', sql }],
    commands: {
      join: (db, name: string) =>
        drizzle({ client: db }).transaction((outer) => {
          const { id } = outer.insert(users).values({ name }).returning().get()
          t.throws(() =>
            outer.transaction((inner) => {
              inner.delete(users).run()
              inner.rollback()
            }),
          )
          return outer.insert(posts).values({ author: id, at: new Date() }).returning().get()
        }),
    },
    queries: {
      joined: (db) =>
        drizzle({ client: db })
          .select()
          .from(posts)
          .innerJoin(users, eq(users.id, posts.author))
          .all(),
      related: (db) =>
        drizzle({ client: db, schema })
          .query.users.findFirst({ with: { posts: true } })
          .sync(),
    },
  })

  await checkMachine(blog, async ({ commands, queries }) => {
    const post: { id: string; at: Date } = await commands.join('a')

    t.deepEqual(await queries.joined(), [{ users: { id: 1, name: 'a' }, posts: post }])
    t.deepEqual((await queries.related())?.posts, [post])
  })
})

test('a state machine gets the same db', async (t) => {
  const machine = defineMachine({
    storage: sqlite(connect),
    initial: (db) => db.exec(sql),
    commands: {
      join: (db, name: string) =>
        drizzle({ client: db }).transaction((tx) =>
          tx.insert(users).values({ name }).returning().all(),
        ),
    },
    queries: { all: (db) => drizzle({ client: db }).select().from(users).all() },
  })

  await checkMachine(machine, async ({ commands, queries }) => {
    t.deepEqual(await commands.join('a'), await queries.all())
  })
})
