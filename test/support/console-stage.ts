import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

import type { ClusterFacts, NodeFacts, PartitionFacts } from '../../src/console/facts.js'
import type { PageFacts } from '../../src/console/page-facts.js'
import { quakeReceipt } from './receipt-fixture.js'

const files = fileURLToPath(new URL('../../console', import.meta.url))
const types: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
}

/** Shows the console a cluster that a test makes up: what would take a day of bad luck is there at once. */
export class ConsoleStage {
  readonly url: string
  readonly #server: ReturnType<typeof createServer>
  readonly #readers = new Set<ServerResponse>()
  /** A console that hears nothing goes stale. */
  readonly #beat = setInterval(() => {
    this.show(this.#facts)
  }, 1_000)
  #facts: ClusterFacts

  static async open(facts: ClusterFacts): Promise<ConsoleStage> {
    const server = createServer()
    await new Promise<void>((resolve) => {
      server.listen(0, '127.0.0.1', resolve)
    })
    return new ConsoleStage(server, facts)
  }

  private constructor(server: ReturnType<typeof createServer>, facts: ClusterFacts) {
    this.#server = server
    this.#facts = facts
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/console`
    server.on('request', ({ url = '' }, response) => {
      this.#answer(url, response)
    })
  }

  show(facts: ClusterFacts): void {
    this.#facts = facts
    for (const reader of this.#readers) reader.write(`data: ${JSON.stringify(facts)}\n\n`)
  }

  /** From here on it sends only what `show` is given. */
  fallSilent(): void {
    clearInterval(this.#beat)
  }

  close(): void {
    this.fallSilent()
    this.#server.close()
    this.#server.closeAllConnections()
  }

  #answer(url: string, response: ServerResponse): void {
    if (url.endsWith('/cluster/live')) {
      response.writeHead(200, { 'content-type': 'text/event-stream' })
      this.#readers.add(response)
      response.write(`data: ${JSON.stringify(this.#facts)}\n\n`)
    } else if (url.endsWith('/past')) response.end('{"past":[]}')
    else if (url.endsWith('/cluster')) response.end(JSON.stringify(this.#facts))
    else if (url.includes('/pages/')) response.end(JSON.stringify(productPage))
    else {
      const name = url.startsWith('/console/') ? path.basename(url) : 'index.html'
      response.setHeader('content-type', types[path.extname(name)] ?? 'text/plain')
      response.end(readFileSync(path.join(files, name)))
    }
  }
}

const latency = (medianMs: number) => ({ medianMs, p99Ms: medianMs * 2.3 })
const names = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6']
const partitions = ['carts', 'default', 'invoices', 'orders', 'payments', 'refunds', 'sessions']

/** Six nodes and seven partitions at work.
 *  @param beat makes other values. */
export function harbor(beat = 0): ClusterFacts {
  return {
    cluster: 'harbor',
    seenThrough: 'n1',
    atMs: Date.UTC(2026, 3, 16, 14, 32, beat),
    nodes: names.map((name, at) => nodeFacts(name, at, beat)),
    partitionCount: partitions.length,
    reasons: [],
    operations: [],
    pages: [{ name: 'craton', key: 'c', open: { count: 12, of: 'alerts firing' } }],
  }
}

const nodeFacts = (node: string, at: number, beat: number): NodeFacts => ({
  node,
  silentSinceMs: null,
  version: '1.4.2',
  diskFree: 0.6 - at / 50,
  partitions: partitions.flatMap((name, order) => {
    const place = (at - order + names.length) % names.length
    return place < 3 ? [partitionFacts(name, { at, isLeader: place === 0, order, beat })] : []
  }),
  partitionsLeftOut: 0,
})

interface Seat {
  readonly at: number
  readonly isLeader: boolean
  readonly order: number
  readonly beat: number
}

function partitionFacts(partition: string, { at, isLeader, order, beat }: Seat): PartitionFacts {
  const commitIndex = 100_000 * (order + 1) + beat * 977
  const stages = {
    ...{ queue: latency(0.2), disk: latency(0.9 + (beat % 7) / 10), quorum: latency(0.7) },
    ...{ apply: latency(0.1), write: latency(2.1) },
  }
  const members = [0, 1, 2].map((step) => names[(at + step) % names.length] ?? '')
  return {
    partition,
    role: isLeader ? 'leader' : 'follower',
    leader: names[order % names.length] ?? '',
    term: 7,
    ...{ firstIndex: 1, commitIndex, durableIndex: commitIndex, logBytes: 1e8 },
    snapshot: { index: 90_000, atMs: Date.UTC(2026, 3, 16, 14, 2) },
    writesPerSecond: isLeader ? 40 + ((order * 811 + beat * 97) % 5_000) : 0,
    diskMs: 0.9,
    refuses: null,
    stages: isLeader ? stages : null,
    members: isLeader
      ? members.map((node) => ({
          ...{ node, learns: false, isActive: true, matchIndex: commitIndex },
          ...{ roundTripMs: 0.4, snapshotIndex: null },
        }))
      : [],
  }
}

const reason = {
  id: 'n5 is gone',
  toldBy: 'n1',
  canWait: false,
  code: 'node-unreachable',
  subject: 'n5',
  sentence: 'n1 does not reach n5 at 10.0.0.5:26021: connection refused.',
  help: 'Start that node, or let the address through.',
  command: 'clustor status',
  sinceMs: Date.UTC(2026, 3, 16, 14, 21, 8),
}

/** One that no command mends. */
const advice = {
  ...reason,
  id: 'n2 is short',
  code: 'disk-space',
  sentence: 'n2 has 512 MiB left for its data.',
  help: 'Make space before writes are refused by `ERR_DISK_FULL`; the longest of all advice is about this long, and wraps.',
  command: null,
}

const withNode = (change: (node: NodeFacts) => NodeFacts): ClusterFacts => ({
  ...harbor(),
  nodes: harbor().nodes.map(change),
  reasons: [reason, advice],
})

const silent = { silentSinceMs: reason.sinceMs }

const fullDisk =
  'refuses entries until there is space: fallocate failed on /var/lib/clustor/orders/wal/spare-0000000003.log: No space left on device'

/** The states that somebody may see. */
export const sampleStates: Readonly<Record<string, ClusterFacts>> = {
  'all well': harbor(),
  'a node is gone': withNode((node) => (node.node === 'n5' ? { ...node, ...silent } : node)),
  'no leader': withNode((node) => (node.node === 'n1' ? node : { ...node, ...silent })),
  'disk full': withNode((node) => ({
    ...node,
    partitions: node.partitions.map((each) =>
      node.node === 'n2' ? { ...each, refuses: fullDisk } : each,
    ),
  })),
  'first start': { ...harbor(), nodes: [], partitionCount: 0, pages: [] },
  'much to do': {
    ...harbor(),
    operations: [
      {
        id: 'u',
        title: 'Upgrade to 1.5.0',
        ...{ done: 0.5, progress: '3 of 6', waitsFor: 'n5 to answer' },
        steps: names.map((name) => ({ name, state: 'stuck' as const, note: 'no answer' })),
        command: 'clustor upgrade next',
      },
    ],
  },
}

/** A bad day in a large cluster: more of everything than a screen holds. */
export const crowded = (beat = 0): ClusterFacts => ({
  ...harbor(beat),
  partitionCount: 10 * partitions.length,
  nodes: harbor(beat).nodes.map((node) => ({
    ...node,
    partitions: node.partitions.flatMap((each) =>
      tenOf((at) => ({ ...each, partition: `${each.partition}${at}` })),
    ),
  })),
  reasons: tenOf((at) => ({ ...reason, id: `${beat + at}`, sentence: `orders${at} ${fullDisk}.` })),
  operations: tenOf((at) => ({
    id: `${beat + at}`,
    title: `carts${at} moves to n4`,
    done: 0.5,
    progress: '1 of 2 copies',
    waitsFor: 'its snapshot',
  })),
})

const tenOf = <Item>(make: (at: number) => Item): Item[] =>
  Array.from({ length: 10 }, (_, at) => make(at))

const productPage: PageFacts = {
  state: '1,707 events, every one in a signed log.',
  wrong: 'One projection has stopped.',
  broad: [
    {
      title: 'Newest events',
      table: {
        head: ['stream', '#position', 'outcome'],
        rows: [
          { cells: [{ text: 'order-7', about: '7' }, '1,706', 'ok'], isCurrent: true },
          { cells: ['order-8', '1,705', { text: 'failed', isWrong: true }] },
        ],
        isFiltered: true,
      },
      facts: [['behind the clock', '2.0 s']],
    },
  ],
  narrow: [{ title: 'Event 5', receipt: quakeReceipt, command: 'craton-admin receipt 5' }],
}
