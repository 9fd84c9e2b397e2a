/** The machines of the storage scenarios. Recorded logs hold hashes of their results, so they must not be edited. */
import type * as Engine from '../../../src/index.js'
import type * as Sqlite from '../../../src/sqlite.js'
import { connect } from '../../sqlite/fixtures/driver.js'
import type { Site } from '../scenario.js'
import { loadEngine } from './embedded-node.js'

type Context = Engine.CommandContext

interface Order {
  readonly item: string
  readonly state: string
}

export type Shop = Engine.MachineDefinition<
  unknown,
  Record<'order' | 'pay', (state: unknown, item: string) => unknown>,
  { orders: (state: unknown) => readonly Order[] }
>

/** Two versions of a shop whose orders expire after a day, unless they are paid. */
export interface ShopVersions {
  readonly first: Shop
  readonly second: Shop
}

function announce(item: string, { schedule, emit, now, uuid }: Context): object {
  schedule('expire', item, { afterMs: 86_400_000, key: item })
  emit({ ordered: item })
  return { at: now, id: uuid() }
}

export async function defineMemoryShop(site: Site): Promise<ShopVersions> {
  const { defineMachine, memory } = await loadEngine(site)
  const first = defineMachine({
    storage: memory(),
    initial: () => ({ orders: new Map<string, { item: string; state: string }>() }),
    commands: {
      order({ orders }, item: string, context) {
        const receipt = announce(item, context)
        if (orders.has(item)) throw new Error(`${item} is already ordered`)
        orders.set(item, { item, state: 'open', ...receipt })
        return receipt
      },
      pay({ orders }, item: string, { cancel }) {
        cancel(item)
        orders.get(item)!.state = 'paid'
      },
      expire({ orders }, item: string) {
        orders.get(item)!.state = 'expired'
      },
    },
  })
  const second = defineMachine({
    storage: memory(),
    version: 2,
    previous: first,
    initial: () => ({ orders: new Map<string, { item: string; state: string }>() }),
    migrate: ({ orders }) => ({
      orders: new Map([...orders].map(([item, order]) => [item, { ...order, note: 'migrated' }])),
    }),
    commands: first.commands,
    queries: { orders: ({ orders }) => [...orders.values()] },
  })
  return { first, second } as unknown as ShopVersions
}

const schema = `CREATE TABLE orders (
  id INTEGER PRIMARY KEY AUTOINCREMENT, item TEXT UNIQUE, state TEXT DEFAULT 'open', at TEXT, token TEXT, share REAL)`
const addNote = "ALTER TABLE orders ADD note TEXT; UPDATE orders SET note = 'migrated'"
const insert = `INSERT INTO orders (item, at, token, share) VALUES (?, datetime('now'), hex(randomblob(4)), 1.0 / 3)`

export async function defineSqliteShop(site: Site): Promise<ShopVersions> {
  const { defineMachine } = await loadEngine(site)
  const { sqlite } = await site.build.import<typeof Sqlite>('dist/src/sqlite.js')
  const first = defineMachine({
    storage: sqlite(connect),
    initial: (db) => db.exec(schema),
    commands: {
      order(db, item: string, context) {
        const receipt = announce(item, context)
        return { ...receipt, row: db.prepare(insert).run(item).lastInsertRowid }
      },
      pay(db, item: string, { cancel }) {
        cancel(item)
        db.prepare("UPDATE orders SET state = 'paid' WHERE item = ?").run(item)
      },
      expire(db, item: string) {
        db.prepare("UPDATE orders SET state = 'expired' WHERE item = ?").run(item)
      },
    },
  })
  const second = defineMachine({
    storage: sqlite(connect),
    version: 2,
    previous: first,
    initial: (db) => db.exec(`${schema}; ${addNote}`),
    migrate: (db) => db.exec(addNote),
    commands: first.commands,
    queries: { orders: (db) => db.prepare<Order>('SELECT * FROM orders ORDER BY id').all() },
  })
  return { first, second } as unknown as ShopVersions
}
