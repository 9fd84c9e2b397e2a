import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { ClustorSystem } from '../cluster/clustor.js'
import type { Machine } from '../cluster/machine.js'
import { describeMachine } from '../cluster/machine.js'
import { makeWorkDirectory } from '../work-directory.js'
import { runOpenLoop } from './open-loop.js'
import type { OpenLoopResult } from './open-loop.js'

/** What to measure. */
export interface OverloadBench {
  readonly directory: string
  readonly payloadBytes: number
  /** Clients of the load that shows what the cluster can do. */
  readonly clients: number
  readonly connections: number
  /** The overload, as a multiple of that. */
  readonly factor: number
  readonly seconds: number
  readonly nodeFlags: readonly string[]
  readonly onProgress: (text: string) => void
  readonly signal: AbortSignal
}

/** The whole measurement, as `--json` prints it. */
export interface OverloadReport extends OpenLoopResult {
  readonly benchmark: 'overload'
  readonly machine: Machine
  readonly fullPerSecond: number
  /** What was admitted of that. */
  readonly throughput: number
}

/** Three node processes: first under as many clients as they like, then under callers who send more than can be done. */
export async function benchOverload(bench: OverloadBench): Promise<OverloadReport> {
  const directory = await makeWorkDirectory(bench.directory)
  const { payloadBytes, clients, connections, factor, seconds, nodeFlags, signal } = bench
  const machine = describeMachine(directory)
  const addresses = await freeAddresses(3)
  const plan = { directory, addresses, nodeFlags, connections }
  const system = await ClustorSystem.start(plan, signal)
  try {
    bench.onProgress('warming up')
    await system.load({ clients, payloadBytes, seconds: 15 }, signal)
    bench.onProgress(`${clients} clients that wait for their answers`)
    const full = await system.load({ clients, payloadBytes, seconds }, signal)
    const perSecond = full.operationsPerSecond * factor
    bench.onProgress(`${Math.round(perSecond)} writes a second, whatever is answered`)
    const stores = await system.connect(connections, signal)
    const value = Buffer.alloc(payloadBytes, 'x')
    const once = { exactlyOnce: false }
    const result = await runOpenLoop({
      perSecond,
      warmUpMs: 1_000,
      measuredMs: seconds * 1_000,
      senders: stores.map((store) => (round) => store.put(`k${round % 10_000}`, value, once)),
      signal,
    })
    return {
      benchmark: 'overload',
      machine,
      fullPerSecond: full.operationsPerSecond,
      throughput: result.admittedPerSecond / full.operationsPerSecond,
      ...result,
    }
  } finally {
    await system.stop()
  }
}
