/** A node of `clustor bench snapshot`, in a process of its own: it does what its parent says and tells what it sees. */
import { Node } from '../../src/index.js'
import type { CommittedBatch, NodeOptions, Partition, StateMachine } from '../../src/index.js'

/** What the parent asks, by name; the answer has the same number. */
export interface MemberCall {
  readonly call: number
  readonly what: 'status' | 'fill' | 'snapshot' | 'appends' | 'memory'
  readonly ms?: number
}

export interface MemberStatus {
  readonly role: string
  readonly appliedIndex: number
  /** Bytes of state that came by snapshot, each of them as it was. */
  readonly restoredBytes: number
}

const pieceBytes = 256 * 1024

/** Much state without much memory: every byte is known from its place. */
class VastState implements StateMachine {
  restoredBytes = 0
  readonly #bytes: number

  constructor(bytes: number) {
    this.#bytes = bytes
  }

  apply(batch: CommittedBatch): readonly undefined[] {
    return batch.map(() => undefined)
  }

  async *snapshot(): AsyncGenerator<Uint8Array, void, undefined> {
    const piece = Buffer.alloc(pieceBytes)
    for (let at = 0; at < this.#bytes; at += pieceBytes) {
      yield piece.fill(at / pieceBytes).subarray(0, this.#bytes - at)
      await Promise.resolve()
    }
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const scratch = Buffer.alloc(pieceBytes)
    let at = 0
    for await (const chunk of chunks) {
      for (let from = 0; from < chunk.length;) {
        const piece = Math.floor(at / pieceBytes)
        const end = Math.min(chunk.length, from + (piece + 1) * pieceBytes - at)
        const expected = scratch.subarray(0, end - from).fill(piece)
        if (!expected.equals(chunk.subarray(from, end)))
          throw new Error(`byte ${at} is another one`)
        at += end - from
        from = end
      }
    }
    this.restoredBytes = at
  }
}

const { options, bytes } = JSON.parse(process.argv[2] ?? '{}') as {
  options: NodeOptions
  bytes: number
}
const machine = new VastState(bytes)
const node = await Node.open(options)
const partition = await node.openPartition('vast', { stateMachine: () => machine })
let rssPeak = 0
setInterval(() => (rssPeak = Math.max(rssPeak, process.memoryUsage.rss())), 20)
process.on('message', (message) => {
  const { call, what, ms = 0 } = message as MemberCall
  answer(what, ms).then(
    (value) => process.send?.({ call, value }),
    (error: unknown) => process.send?.({ call, error: String(error) }),
  )
})
process.on('disconnect', () => process.exit())
process.send?.({ call: 0, value: null })

async function answer(what: MemberCall['what'], ms: number): Promise<unknown> {
  switch (what) {
    case 'status': {
      const { role, appliedIndex } = partition.status()
      return { role, appliedIndex, restoredBytes: machine.restoredBytes } satisfies MemberStatus
    }
    case 'fill':
      for (let at = 0; at < 100; at++) await partition.propose(Buffer.alloc(60_000))
      return null
    case 'snapshot':
      return (await partition.snapshot()).bytes
    case 'appends':
      return await appendTimes(partition, ms)
    case 'memory':
      return takeRssPeak()
  }
}

/** The most memory since the last call. */
function takeRssPeak(): number {
  const peak = Math.max(rssPeak, process.memoryUsage.rss())
  rssPeak = 0
  return peak
}

/** What each append takes, milliseconds, one at a time for so long. */
async function appendTimes(to: Partition<VastState>, ms: number): Promise<number[]> {
  const times: number[] = []
  const end = performance.now() + ms
  while (performance.now() < end) {
    const start = performance.now()
    await to.propose(Buffer.alloc(256))
    times.push(performance.now() - start)
  }
  return times
}
