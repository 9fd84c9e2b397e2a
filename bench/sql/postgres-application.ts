/** One of the shop's processes beside PostgreSQL. It answers each `ShopOrder` of its parent with a `ShopResult`. */
import { answerShopOrder } from './applications.js'
import type { ShopOrder } from './applications.js'
import { loadPackage } from './libraries.js'
import { shopRequests } from './shop.js'
import type { ShopDatabase } from './shop.js'

process.on('disconnect', () => process.exit())
process.once('message', (poolOptions: object) => {
  const pool = new (loadPackage('pg').Pool)(poolOptions)
  const db = loadPackage('drizzle-orm/node-postgres').drizzle(pool) as unknown as ShopDatabase
  const requests = shopRequests('pg', db, db)
  process.on('message', (order: ShopOrder) => answerShopOrder(requests, order))
  process.send?.({})
})
