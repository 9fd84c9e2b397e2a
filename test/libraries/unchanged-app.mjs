// An ordinary application on a SQLite file, which knows nothing of clustor. It migrates at its start. `POST /LIBRARY/ID` stores
// two rows in one transaction, or a checkpoint, and `GET /LIBRARY` lists the ids of what is stored.
import { createServer } from 'node:http'
import { emptyCheckpoint } from '@langchain/langgraph-checkpoint'
import { SqliteSaver } from '@langchain/langgraph-checkpoint-sqlite'
import createKnex from 'knex'
import { DataSource, EntitySchema } from 'typeorm'

const Note = new EntitySchema({
  name: 'note',
  columns: { id: { type: Number, primary: true, generated: true }, text: { type: String } },
})
class Welcome1700000000000 {
  async up(runner) {
    await runner.query('CREATE TABLE note (id INTEGER PRIMARY KEY AUTOINCREMENT, body TEXT)')
    await runner.renameColumn('note', 'body', 'text')
    await runner.query("INSERT INTO note (text) VALUES ('migrated'), ('migrated')")
  }
}
const typeorm = await new DataSource({
  type: 'better-sqlite3',
  database: 'app.db',
  enableWAL: true,
  entities: [Note],
  migrations: [Welcome1700000000000],
  migrationsRun: true,
}).initialize()

const knex = createKnex({
  client: 'better-sqlite3',
  connection: { filename: 'app.db' },
  useNullAsDefault: true,
})
const migration = {
  async up(db) {
    await db.schema.createTable('orders', (table) => table.string('item'))
    await db('orders').insert([{ item: 'migrated' }, { item: 'migrated' }])
    await db.schema.alterTable('orders', (table) => table.text('item').notNullable().alter())
  },
  down: (db) => db.schema.dropTable('orders'),
}
await knex.migrate.latest({
  migrationSource: {
    getMigrations: async () => ['orders'],
    getMigrationName: String,
    getMigration: async () => migration,
  },
})

const saver = SqliteSaver.fromConnString('app.db')
const thread = { configurable: { thread_id: 'chat' } }

const routes = {
  'POST typeorm': (text) =>
    typeorm.transaction(async (manager) => {
      await manager.save(Note, { text })
      await manager.transaction((inner) => inner.save(Note, { text }))
    }),
  'GET typeorm': async () => (await typeorm.manager.find(Note)).map(({ text }) => text),
  'POST knex': (item) =>
    knex.transaction(async (db) => {
      await db('orders').insert({ item })
      await db('orders').insert({ item }).returning('item')
    }),
  // Strapi ends its transactions in this way.
  'POST rename': async (name) => {
    const transaction = await knex.transaction()
    await transaction.schema.renameTable('orders', name)
    await transaction.commit()
  },
  'GET knex': () => knex('orders').pluck('item'),
  'POST langgraph': (id) => saver.put(thread, { ...emptyCheckpoint(), id }, {}),
  'GET langgraph': () => Array.fromAsync(saver.list(thread), ({ checkpoint }) => checkpoint.id),
}

const server = createServer(({ method, url }, response) => {
  const [, library, id] = url.split('/')
  routes[`${method} ${library}`](id).then(
    (result) => response.end(JSON.stringify(result ?? null)),
    (error) => response.writeHead(500).end(error.message),
  )
})
server.listen(0, '127.0.0.1', () => console.log(`port ${server.address().port}`))
