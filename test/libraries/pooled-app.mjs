// An ordinary application on sqlite3 and libsql, which knows nothing of clustor. `POST /LIBRARY/ID` stores two rows in one
// transaction, and `GET /LIBRARY` lists the ids of what is stored.
import { createServer } from 'node:http'
import { createClient } from '@libsql/client'
import createKnex from 'knex'
import { DataTypes, Sequelize } from 'sequelize'
import { DataSource, EntitySchema } from 'typeorm-0.3'

// It opens a connection for each transaction.
const sequelize = new Sequelize({
  dialect: 'sqlite',
  storage: 'app.db',
  logging: false,
  transactionType: 'IMMEDIATE',
})
const Book = sequelize.define('book', { title: DataTypes.TEXT })
await sequelize.sync()

const Note = new EntitySchema({
  name: 'note',
  columns: { id: { type: Number, primary: true, generated: true }, text: { type: String } },
})
const typeorm = await new DataSource({
  type: 'sqlite',
  database: 'app.db',
  enableWAL: true,
  entities: [Note],
  synchronize: true,
}).initialize()

const knex = createKnex({
  client: 'sqlite3',
  connection: { filename: 'app.db' },
  useNullAsDefault: true,
  pool: { min: 2, max: 8 },
})
if (!(await knex.schema.hasTable('orders')))
  await knex.schema.createTable('orders', (table) => table.string('item'))

const libsql = createClient({ url: 'file:app.db' })
await libsql.execute('CREATE TABLE IF NOT EXISTS pages (name)')

const routes = {
  'POST sequelize': (title) =>
    sequelize.transaction(async (transaction) => {
      await Book.create({ title }, { transaction })
      await Book.create({ title }, { transaction })
    }),
  'GET sequelize': async () => (await Book.findAll()).map(({ title }) => title),
  'POST typeorm': (text) => typeorm.manager.save(Note, [{ text }, { text }]),
  'GET typeorm': async () => (await typeorm.manager.find(Note)).map(({ text }) => text),
  'POST knex': (item) =>
    knex.transaction(async (db) => {
      await db('orders').insert({ item })
      await db('orders').insert({ item }).returning('item')
    }),
  'GET knex': () => knex('orders').pluck('item'),
  'POST libsql': (name) =>
    libsql.executeMultiple(`INSERT INTO pages VALUES ('${name}'), ('${name}')`),
  'GET libsql': async () =>
    (await libsql.execute('SELECT * FROM pages')).rows.map(({ name }) => name),
}

const server = createServer(({ method, url }, response) => {
  const [, library, id] = url.split('/')
  routes[`${method} ${library}`](id).then(
    (result) => response.end(JSON.stringify(result ?? null)),
    (error) => response.writeHead(500).end(error.message),
  )
})
server.listen(0, '127.0.0.1', () => console.log(`port ${server.address().port}`))
