/** The node of `clustor bench disk`, in a process of its own: it overwrites a few keys until so much went through its log, and tells how
 *  far it is. With nothing to write it only says that it leads. */
import { encodeCommand } from '../../src/key-value/codec.js'
import { KeyValueMachine, Node } from '../../src/index.js'
import type { NodeOptions, Partition } from '../../src/index.js'

/** What the parent wants. */
export interface DiskPlan {
  readonly options: NodeOptions
  readonly bytes: number
  readonly valueBytes: number
}

/** What it hears. */
export interface DiskNews {
  readonly written: number
  /** Rows that are there; told with the first news. */
  readonly rows?: number
}

const keyCount = 1_000
const writersMax = 32
/** Between two pieces of news. */
const newsBytes = 16 * 2 ** 20

const { options, bytes, valueBytes } = JSON.parse(process.argv[2] ?? '{}') as DiskPlan
const node = await Node.open(options)
const partition = await node.openPartition('orders', { stateMachine: () => new KeyValueMachine() })
process.on('disconnect', () => process.exit())
while (partition.status().role !== 'leader') await partition.nextChange()
const rows = await partition.read((machine) => machine.count({}), { timeoutMs: 60_000 })
tell({ written: 0, rows })
let written = 0
await Promise.all(Array.from({ length: writersMax }, () => overwrite(partition)))
tell({ written })

async function overwrite(to: Partition<KeyValueMachine>): Promise<void> {
  while (written < bytes) {
    const before = written
    written += valueBytes
    const key = `k${Math.floor(before / valueBytes) % keyCount}`
    const value = Buffer.alloc(valueBytes, before % 251)
    await to.propose(encodeCommand({ kind: 'put', key, value }))
    if ((before + valueBytes) % newsBytes < valueBytes) tell({ written: before + valueBytes })
  }
}

function tell(news: DiskNews): void {
  process.send?.(news)
}
