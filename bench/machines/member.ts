/** One node of `npm run bench:machines`. It answers each request of its parent with one number. */
import { on } from 'node:events'
import { readFileSync } from 'node:fs'
import { Node } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { accountCount, machines } from './definitions.js'

/** A load is run by the leader of its partition; the others answer 0. */
export type Request =
  | { readonly kind: 'load'; readonly of: keyof typeof machines; readonly seconds: number }
  | { readonly kind: 'fill'; readonly mebibytes: number }
  | { readonly kind: 'snapshot-bytes' | 'resident-bytes' }

const callerCount = 256
const body = 'x'.repeat(100)

process.on('disconnect', () => process.exit())
const requests = on(process, 'message') as AsyncIterable<[Request]>
const node = await Node.open({ ...(JSON.parse(process.argv[2] ?? '{}') as NodeOptions), machines })
const plain = await node.replicate('plain', machines.plain)
const memory = await node.replicate('memory', machines.memory)
const sqlite = await node.replicate('sqlite', machines.sqlite)
const anyAccount = (): number => Math.floor(Math.random() * accountCount)
const calls = {
  plain: () => plain.commands.transfer({ from: anyAccount(), to: anyAccount() }),
  memory: () => memory.commands.transfer({ from: anyAccount(), to: anyAccount() }),
  sqlite: () => sqlite.commands.insert(body),
}
process.send?.(0)
for await (const [request] of requests) process.send?.(await answer(request))

async function answer(request: Request): Promise<number> {
  switch (request.kind) {
    case 'load':
      if (node.partition(request.of)?.status().role !== 'leader') return 0
      return callsPerSecond(calls[request.of], request.seconds)
    case 'fill':
      for (let count = 0; count < request.mebibytes; count++) await sqlite.commands.fill()
      return 0
    case 'snapshot-bytes':
      return snapshotBytes()
    case 'resident-bytes':
      return process.memoryUsage.rss()
  }
}

async function callsPerSecond(call: () => Promise<unknown>, seconds: number): Promise<number> {
  const startMs = performance.now()
  let count = 0
  const caller = async (): Promise<void> => {
    for (; performance.now() < startMs + 1000 * seconds; count++) await call()
  }
  await Promise.all(Array.from({ length: callerCount }, caller))
  return (1000 * count) / (performance.now() - startMs)
}

/** All that the process writes during a snapshot after one new row. */
async function snapshotBytes(): Promise<number> {
  const written = (): number =>
    Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1])
  const partition = await node.whenOpen('sqlite')
  await partition.snapshot()
  await sqlite.commands.insert(body)
  const before = written()
  await partition.snapshot()
  return written() - before
}
