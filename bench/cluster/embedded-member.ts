/** One node of `clustor bench cluster --load propose`. It embeds the engine as an application does, and while it leads, it
 *  runs the loads that its parent requests. */
import { on } from 'node:events'
import type { CommittedBatch, NodeOptions, StateMachine } from '../../src/index.js'
import { Node } from '../../src/index.js'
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

process.on('disconnect', () => process.exit())
const requests = on(process, 'message') as AsyncIterable<[MemberRequest]>
const node = await Node.open(JSON.parse(process.argv[2] ?? '{}') as NodeOptions)
const partition = await node.openPartition('default', { stateMachine: () => new Counter() })
reply({ sample: null })
for await (const [{ shape, pids }] of requests) {
  const payload = Buffer.alloc(shape.payloadBytes, 'x')
  const propose = (): Promise<unknown> => partition.propose(payload)
  const leads = partition.status().role === 'leader'
  const { signal } = new AbortController()
  reply({ sample: leads ? await measureLoad(shape, propose, pids, signal) : null })
}

function reply(message: MemberReply): void {
  process.send?.(message)
}
