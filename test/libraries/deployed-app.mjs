// An application that embeds a node, and repeats nothing. `/transaction/ID` and `/write/ID` store two rows, and `/read/ID` reads them.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { setTimeout as pause } from 'node:timers/promises'

import { machines } from './deployed-database.mjs'

const { Node } = await import(`${process.env.CHECKOUT}/dist/lib/index.js`)
const { prismaAdapter, sqlClient } = await import(`${process.env.CHECKOUT}/dist/lib/sqlite.js`)
const { library, prismaFolder, options } = JSON.parse(process.argv[2])

/** The application's own work within a transaction. */
const workMs = 10

const thread = new URL('deployed-database.mjs', import.meta.url)
const node = await Node.open({ ...options, ...(library === 'knex' ? { thread } : { machines }) })
const handle = await node.replicate('default', machines.shop)

const libraries = {
  async drizzle() {
    const { eq } = await import('drizzle-orm')
    const { drizzle } = await import('drizzle-orm/libsql')
    const { sqliteTable, text } = await import('drizzle-orm/sqlite-core')
    const items = sqliteTable('Item', { request: text() })
    const db = drizzle({ client: sqlClient(handle) })
    return {
      transaction: (work) => db.transaction(work),
      insert: (rows, on = db) => on.insert(items).values(rows),
      find: (request, on = db) => on.select().from(items).where(eq(items.request, request)),
    }
  },
  prisma() {
    const { PrismaClient } = createRequire(import.meta.url)(prismaFolder)
    const db = new PrismaClient({
      adapter: prismaAdapter(handle, { localTransactions: false }),
      // Prisma's own limits of 2 s and 5 s do not hold on an overloaded machine.
      transactionOptions: { maxWait: 60_000, timeout: 60_000 },
    })
    return {
      transaction: (work) => db.$transaction(work),
      insert: (data, on = db) => on.item.createMany({ data }),
      find: (request, on = db) => on.item.findMany({ where: { request } }),
    }
  },
  async knex() {
    const { default: knex } = await import('knex')
    const { path: filename } = await node.mount('default', `${options.dataDir}.db`)
    const db = knex({ client: 'better-sqlite3', connection: { filename }, useNullAsDefault: true })
    return {
      transaction: (work) => db.transaction(work),
      insert: (rows, on = db) => on('Item').insert(rows),
      find: (request, on = db) => on('Item').where({ request }),
    }
  },
}
const { transaction, insert, find } = await libraries[library]()

const routes = {
  read: find,
  write: (request) => insert([{ request }, { request }]),
  transaction: (request) =>
    transaction(async (open) => {
      await find(request, open)
      await insert([{ request }], open)
      await pause(workMs)
      await insert([{ request }], open)
    }),
}
const server = createServer(({ url }, response) => {
  const [, route, request] = url.split('/')
  routes[route](request).then(
    () => response.end(),
    (error) =>
      response.writeHead(500).end(`${library} ${route}: ${error.cause?.message ?? error.message}`),
  )
})
server.listen(0, '127.0.0.1', () => console.log(`port ${server.address().port}`))

await once(process, 'SIGTERM')
await node.drain()
await node.close()
process.exit()
