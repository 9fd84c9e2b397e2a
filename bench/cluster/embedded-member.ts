/** One node of `clustor bench cluster --load propose,command`. It embeds the engine as an application does, and while it leads, it
 *  runs the loads that its parent requests. */
import { on } from 'node:events'
import type { CommittedBatch, NodeOptions, StateMachine } from '../../src/index.js'
import { defineMachine, Node } from '../../src/index.js'
import { measureLoad } from './measure-load.js'
import type { LoadSample, LoadShape } from './systems.js'

/** A load for the leader to run, and the processes to measure. */
export interface MemberRequest {
  readonly shape: LoadShape
  readonly pids: readonly number[]
}

/** `sample` is null from a node that does not lead. The first reply says that the node has started. */
export interface MemberReply {
  readonly sample: LoadSample | null
}

/** The smallest state machine: it counts the entries. */
class Counter implements StateMachine {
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
const requests = on(process, 'message') as AsyncIterable<[MemberRequest]>
const options = JSON.parse(process.argv[2] ?? '{}') as NodeOptions
const node = await Node.open({ ...options, machines: { raw: () => new Counter(), counter } })
const raw = await node.whenOpen('default')
const { commands } = await node.replicate('typed', counter)
reply({ sample: null })
for await (const [{ shape, pids }] of requests) {
  const payload = Buffer.alloc(shape.payloadBytes, 'x')
  const text = payload.toString()
  const isTyped = shape.load === 'command'
  const call = isTyped ? () => commands.count(text) : () => raw.propose(payload)
  const leads = node.partition(isTyped ? 'typed' : 'default')?.status().role === 'leader'
  const { signal } = new AbortController()
  reply({ sample: leads ? await measureLoad(shape, call, pids, signal) : null })
}

function reply(message: MemberReply): void {
  process.send?.(message)
}
