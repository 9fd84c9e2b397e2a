import { Volume } from '../../src/node/common/volume.js'
import { test } from '../sim/world/virtual-test.js'
import type { NodeFacts } from '../../src/console/facts.js'
import { DiskSpace } from '../../src/node/common/disk-space.js'
import { ClusterWatch } from '../../src/node/observe/cluster-watch.js'
import type { ClusterWatchPorts } from '../../src/node/observe/cluster-watch.js'
import type { Reason } from '../../src/telemetry/explanations.js'
import type { ChannelListener } from '../../src/transport/peer/datagrams.js'
import { until } from '../../src/testing.js'

type Changes = Partial<ClusterWatchPorts>
const refused = (): Promise<never> => Promise.reject(new Error('refused'))
const telling = (code: string, sentence: string): Changes => ({
  reasons: (): Promise<Reason[]> =>
    Promise.resolve([{ code, subject: 'orders', sentence, help: '' }]),
})

/** The watch of n1, with that of n2 at the other end of its calls and its channel. */
function watchOf(first: Changes, second: Changes = {}): ClusterWatch {
  const listeners = new Map<string, ChannelListener>()
  const open = (node: string, changes: Changes): ClusterWatch =>
    new ClusterWatch({
      detailsOf: () => ({}),
      cluster: 'harbor',
      node,
      disk: new DiskSpace(new Volume('.')),
      knownGates: [],
      partitions: () => [],
      recentOf: () => undefined,
      reasons: () => Promise.resolve([]),
      work: () => Promise.resolve([]),
      wanted: () => ({ nodes: [], partitions: [] }),
      peers: () => [{ node: 'n2', address: 'there' }],
      call: () => other.answer(),
      mayUse: () => false,
      incidents: () => [],
      channel: (_, listener) => {
        listeners.set(node, listener)
        const send = (to: string, payload: Uint8Array): boolean => {
          setImmediate(() => listeners.get(to)?.receive(node, Buffer.from(payload)))
          return true
        }
        return { send, close: () => undefined }
      },
      ...changes,
    })
  const other = open('n2', second)
  return open('n1', first)
}

const sentencesOf = async (watch: ClusterWatch): Promise<string[]> =>
  (await watch.facts()).reasons.map(({ sentence }) => sentence)
const secondOf = async (watch: ClusterWatch): Promise<NodeFacts | undefined> =>
  (await watch.facts()).nodes[1]

test('two full disks of one partition are two reasons, and its missing leader is one', async (t) => {
  const both = (code: string) => sentencesOf(watchOf(telling(code, 'n1'), telling(code, 'n2')))

  t.deepEqual(await both('disk-full'), ['n1', 'n2'])
  t.deepEqual(await both('no-leader'), ['n1'])
})

test('a node that sends no report is a reason, even while its connection stands', async (t) => {
  t.deepEqual(await sentencesOf(watchOf({ call: refused })), ['n1 gets no report from n2.'])
})

test('reports come over the channel once its gate is open, and by a call when it loses them', async (t) => {
  const mayUse = (): boolean => true
  const channel = () => ({ send: () => false, close: () => undefined })

  t.like(await secondOf(watchOf({ mayUse, call: refused })), { silentSinceMs: null })
  t.like(await secondOf(watchOf({ mayUse }, { channel })), { silentSinceMs: null })
})

test('a clock that is set back does not freeze the facts', async (t) => {
  const watch = watchOf({})
  const { atMs } = await watch.facts()
  const { now } = Date
  t.teardown(() => {
    Date.now = now
  })

  Date.now = () => now() - 3_600_000

  await t.notThrowsAsync(until(async () => (await watch.facts()).atMs < atMs || undefined))
})
