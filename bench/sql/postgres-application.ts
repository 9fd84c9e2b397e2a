/** One of the shop's processes beside PostgreSQL. It answers each `ShopOrder` of its parent with a `ShopResult`. */
import { answerShopOrder } from './applications.js'
import type { ShopOrder, ShopRequest } from './applications.js'
import { loadPackage } from './libraries.js'
import { prismaPurchase } from './prisma.js'
import { shopRequests } from './shop.js'
import type { ShopDatabase } from './shop.js'
import type { ShopLoad } from './system.js'

process.on('disconnect', () => process.exit())
process.once('message', (poolOptions: object) => {
  const pool = new (loadPackage('pg').Pool)(poolOptions)
  const db = loadPackage('drizzle-orm/node-postgres').drizzle(pool) as unknown as ShopDatabase
  const prepare = (load: ShopLoad): ShopRequest =>
    load === 'prisma'
      ? prismaPurchase('pg', new (loadPackage('@prisma/adapter-pg').PrismaPg)(pool))
      : shopRequests('pg', db)[load]
  process.on('message', (order: ShopOrder) => answerShopOrder(prepare, order))
  process.send?.({})
})
