/** The database of the release fixtures, and its three nodes. Recorded data holds the checksums of its migrations, so they must
 *  not be edited. */
import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import path from 'node:path'

import type * as Engine from '../../../src/index.js'
import type * as Sqlite from '../../../src/sqlite.js'
import { connect } from '../../sqlite/fixtures/driver.js'
import type { Site, Source } from '../scenario.js'
import type { Shop } from './shops.js'

export type Place = Pick<Site, 'build' | 'directory' | 'host'>

/** Releases with the page store are recorded with keys, and with a library's transactions. */
export const hasKeys = ({ directory }: Place): boolean =>
  existsSync(path.join(directory, 'keys.json'))

/** The format of each node's file in those releases. */
export const formats: Readonly<Record<string, 'encrypted' | 'checksummed' | 'wal'>> = {
  n1: 'encrypted',
  n2: 'checksummed',
  n3: 'wal',
}

const columns = `id INTEGER PRIMARY KEY AUTOINCREMENT, item TEXT UNIQUE, state TEXT DEFAULT 'open',
  at TEXT DEFAULT CURRENT_TIMESTAMP, token TEXT, lot INTEGER, share REAL`
const migrations = [
  {
    name: '0000_init',
    sql: `CREATE TABLE orders (${columns});
      CREATE TABLE receipts (id TEXT PRIMARY KEY, order_id REFERENCES orders ON DELETE CASCADE, code BLOB, amount)`,
  },
  {
    name: '0001_rebuild',
    sql: `PRAGMA foreign_keys=OFF;
      CREATE TABLE new_orders (${columns}, note TEXT);
      INSERT INTO new_orders SELECT *, 'migrated' FROM orders;
      DROP TABLE orders;
      ALTER TABLE new_orders RENAME TO orders;
      CREATE INDEX orders_by_state ON orders (state)`,
  },
]
const insertOrder = `INSERT INTO orders (item, token, lot, share)
  VALUES (:item, hex(randomblob(4)), random() % 1000000, 1.0 / 3) RETURNING id, token`
const selectOrders = `SELECT orders.*, receipts.id AS receipt, hex(code) AS code, amount, typeof(amount) AS type
  FROM orders LEFT JOIN receipts ON order_id = orders.id ORDER BY orders.id`

export async function defineDatabaseShop(
  { build }: Place,
  migrationCount = migrations.length,
): Promise<Shop> {
  const { defineDatabase } = await build.import<typeof Sqlite>('dist/src/sqlite.js')
  return defineDatabase({
    connect,
    migrations: migrations.slice(0, migrationCount),
    commands: {
      order(db, item: string, { schedule, emit }) {
        schedule('expire', item, { afterMs: 86_400_000, key: item })
        emit({ ordered: item })
        const row = db.prepare<{ id: number }>(insertOrder).get({ item })!
        const receipt = randomUUID()
        db.prepare('INSERT INTO receipts VALUES (?, ?, ?, ?)').run(
          receipt,
          row.id,
          Buffer.from(item),
          7,
        )
        return { ...row, receipt }
      },
      pay(db, item: string, { cancel }) {
        cancel(item)
        db.prepare("UPDATE orders SET state = 'paid' WHERE item = ?").run(item)
      },
      expire(db, item: string) {
        db.prepare("UPDATE orders SET state = 'expired' WHERE item = ?").run(item)
      },
    },
    queries: { orders: (db) => db.prepare<object>(selectOrders).all() },
  }) as unknown as Shop
}

/** Opens the nodes in this process: three on the recorded data, and one on a restored backup. */
export async function openShopNodes(
  place: Place,
  source: Source,
  shop: Shop,
  optionsOf: (nodeId: string) => Partial<Engine.NodeOptions> = () => ({}),
): Promise<Engine.Node[]> {
  const { build, directory, host } = place
  const { Node } = await build.import<typeof Engine>('dist/src/index.js')
  const members = Object.fromEntries(
    (source === 'data' ? [1, 2, 3] : [1]).map((number) => [
      `n${number}`,
      { listen: `${host}:${7450 + number}`, clientListen: `${host}:${7460 + number}` },
    ]),
  )
  const open = (nodeId: string): Promise<Engine.Node> =>
    Node.open({
      cluster: 'bank',
      nodeId,
      dataDir: path.join(directory, source, nodeId),
      members,
      machines: { shop },
      segmentBytes: 262_144,
      electionTimeoutMsMin: 1_000,
      electionTimeoutMsMax: 1_500,
      // The nodes share one event loop.
      loopStallMsMax: 3_600_000,
      requestTimeoutMs: 60_000,
      ...(hasKeys(place) && {
        keysFile: path.join(directory, 'keys.json'),
        databaseFormat: formats[nodeId]!,
      }),
      ...(source === 'data' && { backupTo: path.join(directory, 'backup') }),
      ...optionsOf(nodeId),
    })
  return Promise.all(Object.keys(members).map(open))
}
