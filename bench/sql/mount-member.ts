/** One process of `clustor bench sql --mounts`. One thread runs the node and `sqlClient`, and another the application's connections.
 *  It answers each `MountOrder` of its parent with a rate. */
import { once } from 'node:events'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'

import { Node } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { connect } from './bank.js'
import { callsOf, callsOfNewFile, rateOf, schema, statements, writeLarge } from './mount-loads.js'
import type { Calls } from './mount-loads.js'

export interface MountOrder {
  readonly way: 'file' | 'mount' | 'stale mount' | 'sqlClient'
  readonly load: 'read' | 'write'
  readonly seconds: number
  /** Asks for one transaction of this size instead. The answer is a `LargeWrite`. */
  readonly largeBytes?: number
}

type Thread = 'node' | 'application'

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
  await node.mount('default', pathOf('mount'), { localDatabases: [pathOf('file')] })
  await node.mount('default', pathOf('stale mount'), { staleMs: 100 })
  answer(async (order: MountOrder | 'read') =>
    order === 'read'
      ? { leads: node.partition('default')?.status().role === 'leader' }
      : rateOf((id) => client.execute(statements[order.load], [id]), order.seconds),
  )
}

async function runApplicationThread(): Promise<void> {
  // These are bound before the driver is wrapped, so the file pays nothing for mounts.
  const calls = new Map([['file', callsOfNewFile(pathOf('file'))]])
  await import('../../src/cli/register/main.js')
  for (const way of ['mount', 'stale mount'] as const) calls.set(way, callsOf(connect(pathOf(way))))
  answer(async ({ way, load, seconds, largeBytes }: MountOrder) =>
    largeBytes === undefined
      ? rateOf((calls.get(way) as Calls)[load], seconds)
      : writeLarge(connect(pathOf(way)), largeBytes),
  )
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
