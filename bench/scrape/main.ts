/** `npm run bench:scrape -- [--partitions 500] [--directory DIR]`: how long a node with many partitions takes to answer `/metrics`. */
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { KeyValueMachine, Node } from '../../src/index.js'
import { median, percentile } from '../cluster/statistics.js'

const { values: flags } = parseArgs({
  options: {
    partitions: { type: 'string', default: '500' },
    directory: { type: 'string', default: diskTmpdir() },
  },
})
const partitionCount = Number(flags.partitions)
const scrapes = 50

await mkdir(flags.directory, { recursive: true })
const directory = await mkdtemp(join(flags.directory, 'bench-scrape-'))
const node = await Node.open({
  cluster: 'bench',
  nodeId: 'n1',
  dataDir: directory,
  members: { n1: { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' } },
  segmentBytes: 64 * 1024,
  payloadBytesMax: 16 * 1024,
  ledgerBytesMax: 64 * 1024,
  admin: { listen: '127.0.0.1:0' },
})
try {
  for (let at = 0; at < partitionCount; at++) {
    await node.openPartition(`p${at}`, { stateMachine: () => new KeyValueMachine() })
  }
  const times: number[] = []
  let bytes = 0
  const before = process.cpuUsage()
  for (let at = 0; at < scrapes; at++) {
    const startedAt = performance.now()
    const answer = await fetch(`http://${node.admin?.addresses[0] ?? ''}/metrics`)
    bytes = (await answer.text()).length
    times.push(performance.now() - startedAt)
  }
  const { user, system } = process.cpuUsage(before)
  const processorMs = ((user + system) / 1_000 / scrapes).toFixed(1)
  times.sort((a, b) => a - b)
  const [middle, late] = [median(times), percentile(times, 0.99)].map((ms) => ms.toFixed(1))
  process.stdout.write(
    `${partitionCount} partitions: a scrape of ${Math.round(bytes / 1024)} KiB takes ${middle} ms, at most ${late} ms, and ${processorMs} ms of processor\n`,
  )
} finally {
  await node.close()
  await rm(directory, { recursive: true, force: true })
}
