/** One node of `clustor bench cluster --load propose,command`. It embeds the engine as an application does, and while it leads, it
 *  runs the loads that its parent requests. */
import { on } from 'node:events'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import type { CommittedBatch, NodeOptions, StateMachine } from '../../src/index.js'
import { borrowsPayloads, defineMachine, Node } from '../../src/index.js'
import { measureLoad } from './measure-load.js'
import type { LoadSample, LoadShape, Servers } from './systems.js'

/** What the program around each node is like. */
export interface HostSettings {
  /** Whether its raw state machine opts in. */
  readonly borrowsPayloads: boolean
  /** The size of a heap of small objects that it keeps; 0 for none. */
  readonly heapBytes: number
}

/** A load for the leader to run, and the processes to measure. */
export interface MemberRequest {
  readonly shape: LoadShape
  readonly servers: Servers
}

/** `sample` is null from a node that does not lead. The first reply says that the node has started. */
export interface MemberReply {
  readonly sample: LoadSample | null
}

const host = JSON.parse(process.argv[3] ?? '{}') as HostSettings

/** The smallest state machine: it counts the entries. */
class Counter implements StateMachine {
  readonly [borrowsPayloads] = host.borrowsPayloads
  #count = 0

  apply(batch: CommittedBatch): number[] {
    return batch.map(() => (this.#count += 1))
  }

  // eslint-disable-next-line @typescript-eslint/require-await -- The interface wants an async iterable.
  async *snapshot(): AsyncGenerator<Uint8Array> {
    yield Buffer.from(String(this.#count))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const parts: Uint8Array[] = []
    for await (const chunk of chunks) parts.push(chunk)
    this.#count = Number(Buffer.concat(parts).toString())
  }
}

/** The same machine in the typed layer. */
const counter = defineMachine({
  initial: () => ({ count: 0 }),
  commands: { count: (state, _text: string) => (state.count += 1) },
})

process.on('disconnect', () => process.exit())
Reflect.set(globalThis, 'hostObjects', fillHeap())
const requests = on(process, 'message') as AsyncIterable<[MemberRequest]>
const options = JSON.parse(process.argv[2] ?? '{}') as NodeOptions
const node = await Node.open({ ...options, machines: { raw: () => new Counter(), counter } })
const raw = await node.whenOpen('default')
const { commands } = await node.replicate('typed', counter)
reply({ sample: null })
for await (const [{ shape, servers }] of requests) {
  const payload = Buffer.alloc(shape.payloadBytes, 'x')
  const text = payload.toString()
  const isTyped = shape.load === 'command'
  const call = isTyped ? () => commands.count(text) : () => raw.propose(payload)
  const leads = node.partition(isTyped ? 'typed' : 'default')?.status().role === 'leader'
  reply({ sample: leads ? await measure({ shape, servers }, call) : null })
}

function fillHeap(): unknown[] {
  const lists = []
  while (getHeapStatistics().used_heap_size < host.heapBytes)
    lists.push(Array.from({ length: 20_000 }, (_, id) => ({ id, name: `user ${id}`, tags: [id] })))
  return lists
}

async function measure(
  { shape, servers }: MemberRequest,
  call: () => Promise<unknown>,
): Promise<LoadSample> {
  const { signal } = new AbortController()
  if (host.heapBytes === 0) return measureLoad(shape, call, servers, signal)
  const delay = monitorEventLoopDelay({ resolution: 1 })
  delay.enable()
  const sample = await measureLoad(shape, call, servers, signal)
  delay.disable()
  return { ...sample, loopDelayMaxUs: delay.max / 1_000 }
}

function reply(message: MemberReply): void {
  process.send?.(message)
}
