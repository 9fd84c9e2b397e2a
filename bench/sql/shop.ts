/** A small shop in Drizzle. The same code runs on SQLite and on PostgreSQL. */
import type * as SqliteCore from 'drizzle-orm/sqlite-core'

import { loadPackage } from './libraries.js'
import type { DrizzleLoad } from './system.js'

export type Dialect = 'sqlite' | 'pg'
/** PostgreSQL's has the same methods. */
export type ShopDatabase = SqliteCore.BaseSQLiteDatabase<'async', unknown>
type Request = () => Promise<unknown>

export const shopCounts = { users: 20_000, products: 1_000, orders: 200_000 }
const pageLength = shopCounts.orders / shopCounts.users

export const anyOf = (count: number): number => 1 + Math.floor(Math.random() * count)

export function shopSchema(dialect: Dialect): string {
  const id = `id ${dialect === 'pg' ? 'serial' : 'integer'} PRIMARY KEY`
  const fill = (table: keyof typeof shopCounts, columns: string, values: string): string => `
    INSERT INTO ${table} (${columns})
    WITH RECURSIVE s (n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM s WHERE n < ${shopCounts[table]})
    SELECT ${values} FROM s`
  return `
    CREATE TABLE users (${id}, name text, email text, visits integer);
    CREATE TABLE products (${id}, name text, price integer, stock integer);
    CREATE TABLE orders (${id}, buyer integer, product integer, total integer);
    CREATE TABLE payments (${id}, purchase integer, amount integer);
    ${fill('users', 'name, email, visits', "'user ' || n, 'user' || n || '@example.com', 0")};
    ${fill('products', 'name, price, stock', "'product ' || n, 100 + n, 1000000")};
    ${fill('orders', 'buyer, product, total', `1 + n % ${shopCounts.users}, 1 + n % 997, 100`)};
    CREATE INDEX orders_of_buyer ON orders (buyer, id)`
}

/** Loads with the same request differ in the client behind `db`. */
export function shopRequests(dialect: Dialect, db: ShopDatabase): Record<DrizzleLoad, Request> {
  const { desc, eq, sql } = loadPackage('drizzle-orm')
  const { table, id, integer, text } = buildersOf(dialect)
  const users = table('users', { id: id(), name: text(), email: text(), visits: integer() })
  const products = table('products', { id: id(), name: text(), price: integer(), stock: integer() })
  const orders = table('orders', {
    id: id(),
    buyer: integer(),
    product: integer(),
    total: integer(),
  })
  const payments = table('payments', { id: id(), purchase: integer(), amount: integer() })

  const findUser = async (): Promise<unknown> =>
    rowsOf(
      await db
        .select()
        .from(users)
        .where(eq(users.id, anyOf(shopCounts.users))),
      1,
    )
  const listOrders = async (): Promise<unknown> => {
    const page = await db
      .select({ id: orders.id, total: orders.total, product: products.name })
      .from(orders)
      .innerJoin(products, eq(products.id, orders.product))
      .where(eq(orders.buyer, anyOf(shopCounts.users)))
      .orderBy(desc(orders.id))
      .limit(pageLength)
    return rowsOf(page, pageLength)
  }
  const countVisit = async (): Promise<unknown> =>
    db
      .update(users)
      .set({ visits: sql`${users.visits} + 1` })
      .where(eq(users.id, anyOf(shopCounts.users)))
  const buy = (): Promise<unknown> =>
    db.transaction(async (tx) => {
      const isWanted = eq(products.id, anyOf(shopCounts.products))
      const [{ id: product, price }] = rowsOf(await tx.select().from(products).where(isWanted), 1)
      await tx
        .update(products)
        .set({ stock: sql`${products.stock} - 1` })
        .where(isWanted)
      const order = { buyer: anyOf(shopCounts.users), product, total: price }
      const [added] = rowsOf(await tx.insert(orders).values(order).returning({ id: orders.id }), 1)
      await tx.insert(payments).values({ purchase: added.id, amount: price })
    })
  const mix = (): Promise<unknown> => {
    const percent = anyOf(100)
    if (percent <= 70) return findUser()
    if (percent <= 90) return listOrders()
    return percent <= 95 ? countVisit() : buy()
  }
  return {
    'orm-point': findUser,
    'orm-stale': findUser,
    'orm-join': listOrders,
    'orm-write': countVisit,
    'orm-transaction': buy,
    'orm-libsql': buy,
    'orm-leader': buy,
    'orm-mix': mix,
  }
}

interface Builders extends Pick<typeof SqliteCore, 'integer' | 'text'> {
  readonly table: typeof SqliteCore.sqliteTable
  readonly id: () => ReturnType<SqliteCore.SQLiteIntegerBuilderInitial<''>['primaryKey']>
}

function buildersOf(dialect: Dialect): Builders {
  if (dialect === 'pg') {
    const { pgTable, serial, integer, text } = loadPackage('drizzle-orm/pg-core')
    return { table: pgTable, id: () => serial().primaryKey(), integer, text } as unknown as Builders
  }
  const { sqliteTable, integer, text } = loadPackage('drizzle-orm/sqlite-core')
  return { table: sqliteTable, id: () => integer().primaryKey(), integer, text }
}

function rowsOf<Row>(rows: Row[], count: number): [Row, ...Row[]] {
  if (rows.length === count) return rows as [Row, ...Row[]]
  throw new Error(`a query has returned ${rows.length} rows instead of ${count}`)
}
