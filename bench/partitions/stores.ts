import type { Client } from '../../src/client.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'

/** The machines of `clustor start` that can be measured. */
export const benchMachines = ['key-value', 'sql'] as const
export type BenchMachine = (typeof benchMachines)[number]

/** One partition, whatever its machine. */
export interface Store {
  write(key: string): Promise<unknown>
  /** Linearizable. */
  read(): Promise<unknown>
}

const value = Buffer.alloc(256, 'x')
const patiently = { timeoutMs: 60_000 }

export async function createStore(
  client: Client,
  machine: BenchMachine,
  partition: string,
): Promise<void> {
  await client.cluster.createPartition({ partition, machine, ...patiently })
  if (machine === 'key-value') return
  const sql = sqlClient(await client.machine(partition, defineDatabase({}), patiently))
  await sql.execute('CREATE TABLE items (key TEXT PRIMARY KEY, value BLOB)')
}

export async function openStore(
  client: Client,
  machine: BenchMachine,
  partition: string,
): Promise<Store> {
  if (machine === 'key-value') {
    const store = client.keyValue(partition)
    return { write: (key) => store.put(key, value), read: () => store.get('k', patiently) }
  }
  const sql = sqlClient(await client.machine(partition, defineDatabase({}), patiently))
  return {
    write: (key) => sql.execute({ sql: 'REPLACE INTO items VALUES (?, ?)', args: [key, value] }),
    read: () => sql.execute("SELECT value FROM items WHERE key = 'k'"),
  }
}
