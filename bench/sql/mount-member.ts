/** One process of `clustor bench sql --mounts`. One thread runs the node and `sqlClient`, and another the application's connections.
 *  It answers each `MountOrder` of its parent with a rate. */
import { once } from 'node:events'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'

import { Node } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { connect } from './bank.js'

export interface MountOrder {
  readonly way: 'file' | 'mount' | 'stale mount' | 'sqlClient'
  readonly load: 'read' | 'write'
  readonly seconds: number
}

type Thread = 'node' | 'application'

const rowCount = 100_000
const schema = `
  CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INT, filler TEXT);
  WITH RECURSIVE ids (id) AS (VALUES (0) UNION ALL SELECT id + 1 FROM ids LIMIT ${rowCount})
  INSERT INTO accounts SELECT id, 0, printf('%84s', '') FROM ids`
const statements = {
  read: 'SELECT balance FROM accounts WHERE id = ?',
  write: 'UPDATE accounts SET balance = balance + 1 WHERE id = ?',
}
const options = JSON.parse(process.argv[3] ?? '{}') as NodeOptions
const pathOf = (way: MountOrder['way']): string => `${options.dataDir} ${way}.db`

async function runProcess(): Promise<void> {
  const start = async (thread: Thread): Promise<Worker> => {
    const worker = new Worker(new URL(import.meta.url), {
      workerData: thread,
      argv: process.argv.slice(2),
    })
    await once(worker, 'message')
    return worker.on('message', (reply) => process.send?.(reply))
  }
  process.on('disconnect', () => process.exit())
  const [node, application] = [await start('node'), await start('application')]
  process.on('message', (order: MountOrder | 'read') =>
    (order === 'read' || order.way === 'sqlClient' ? node : application).postMessage(order),
  )
  process.send?.('ready')
}

async function runNodeThread(): Promise<void> {
  const bank = defineDatabase({ connect, migrations: [{ name: 'accounts', sql: schema }] })
  const node = await Node.open({ ...options, machines: { bank } })
  const client = sqlClient(await node.replicate('default', bank, { timeoutMs: 120_000 }))
  await node.mount('default', pathOf('mount'))
  await node.mount('default', pathOf('stale mount'), { staleMs: 100 })
  answer(async (order: MountOrder | 'read') =>
    order === 'read'
      ? { leads: node.partition('default')?.status().role === 'leader' }
      : rateOf((id) => client.execute(statements[order.load], [id]), order),
  )
}

async function runApplicationThread(): Promise<void> {
  const file = connect(pathOf('file'))
  // A commit is then as durable as one on a single node.
  file.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; ${schema}`)
  // These are bound before the driver is wrapped, so the file pays nothing for mounts.
  const calls = new Map([['file', callsOf(file)]])
  await import('../../src/cli/register/main.js')
  for (const way of ['mount', 'stale mount'] as const) calls.set(way, callsOf(connect(pathOf(way))))
  answer((order: MountOrder) => rateOf((calls.get(order.way) as Calls)[order.load], order))
}

type Calls = Record<MountOrder['load'], (id: number) => unknown>

function callsOf(connection: ReturnType<typeof connect>): Calls {
  const [read, write] = [connection.prepare(statements.read), connection.prepare(statements.write)]
  return { read: read.get.bind(read), write: write.run.bind(write) }
}

async function rateOf(call: (id: number) => unknown, { seconds }: MountOrder): Promise<number> {
  const startMs = performance.now()
  let count = 0
  for (; performance.now() - startMs < 1_000 * seconds; count++) {
    const result = call(Math.floor(Math.random() * rowCount))
    if (result instanceof Promise) await result
  }
  return count === 0 ? 0 : (1_000 * count) / (performance.now() - startMs)
}

function answer(serve: (order: MountOrder) => Promise<unknown>): void {
  parentPort?.on('message', (order: MountOrder) => {
    serve(order).then(
      (reply) => parentPort?.postMessage(reply),
      // An uncaught error ends the process, which ends the benchmark.
      (error: unknown) =>
        queueMicrotask(() => {
          throw error
        }),
    )
  })
  parentPort?.postMessage('ready')
}

if (isMainThread) await runProcess()
else await ((workerData as Thread) === 'node' ? runNodeThread() : runApplicationThread())
