/** What nodes tell each other so that somebody can say where a partition goes, and where each one is. */
import { readList, readRecord, readWord, readCount } from '../../control-plane/known-member.js'
import { levelSizes } from '../../control-plane/placement.js'
import type { NodeView } from '../../control-plane/placement.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { NodeVolumes } from '../common/node-volumes.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { DiskSpace } from '../common/disk-space.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { PeerHandlers } from '../common/peer-calls.js'

/** A partition as its leader tells it. */
export interface LedPartition {
  readonly partition: string
  readonly voters: number
  /** Why its members are not as wanted yet; null when they are. */
  readonly waitsFor: string | null
  /** With which fence epoch it is frozen; null while it is not. */
  readonly frozen: number | null
}

/** What the views need from their node. */
export interface PlacementViewPorts {
  readonly dataDir: string
  readonly members: ClusterMembers
  readonly volumes: NodeVolumes
  readonly host: PartitionHost
  readonly whyNotSettled: (partition: string) => string | null
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
}

/** How full a node is. */
type Load = Pick<NodeView, 'bytes' | 'whyNot'>

const silent = 'does not answer'
const freshMs = 2_000
/** Measuring takes longer with each partition. */
const freshMsEach = 10
/** A disk with less than that free gets no more copies. */
const freeShareMin = 0.05
/** An answer has at most 60 KiB. */
const ledMax = 200

/** How full the nodes are, and what each of them leads. */
export class PlacementViews {
  readonly #ports: PlacementViewPorts
  readonly #disk: DiskSpace
  #asking: Promise<readonly NodeView[]> | null = null
  #load = { untilMs: 0, found: Promise.resolve<Load>({ bytes: 0, whyNot: null }) }

  constructor(ports: PlacementViewPorts) {
    this.#ports = ports
    this.#disk = new DiskSpace(ports.volumes.data)
  }

  peerHandlers(): PeerHandlers {
    return {
      load: async () => ({ ...(await this.#ownLoad()) }),
      led: ({ after }) => Promise.resolve({ rows: this.#ownLed(String(after)) }),
    }
  }

  /** How full every node is, and which of them do not answer. */
  nodes(): Promise<readonly NodeView[]> {
    // Those who ask at the same time share the answers.
    return (this.#asking ??= this.#askNodes().finally(() => (this.#asking = null)))
  }

  async #askNodes(): Promise<readonly NodeView[]> {
    const { members, call } = this.#ports
    const others = members.peers.map(async ({ node, address }): Promise<NodeView> => {
      try {
        const { bytes, whyNot } = await call(address, { call: 'load' })
        return { node, bytes: Number(bytes), whyNot: typeof whyNot === 'string' ? whyNot : null }
      } catch {
        return { node, bytes: 0, whyNot: silent }
      }
    })
    const { bytes, whyNot } = await this.#ownLoad()
    return levelSizes([{ node: members.own.node, bytes, whyNot }, ...(await Promise.all(others))])
  }

  /** Node → what it leads. Nodes that do not answer lead nothing that is known. */
  async leaders(): Promise<ReadonlyMap<string, LedPartition & { readonly leader: string }>> {
    const { members } = this.#ports
    const own = this.#allOwnLed().map((row) => ({ ...row, leader: members.own.node }))
    const others = members.peers.map(async ({ node, address }) => {
      const rows = await this.#ledBy(address)
      return rows.map((row) => ({ ...row, leader: node }))
    })
    const rows = [...own, ...(await Promise.all(others)).flat()]
    return new Map(rows.map((row) => [row.partition, row]))
  }

  async #ledBy(address: string): Promise<readonly LedPartition[]> {
    const found: LedPartition[] = []
    try {
      for (let page: LedPartition[] = []; found.length === 0 || page.length === ledMax;) {
        const after = found.at(-1)?.partition ?? ''
        const { rows } = await this.#ports.call(address, { call: 'led', after })
        page = readList(rows).map(readLed)
        if (page.length === 0) break
        found.push(...page)
      }
    } catch {
      // The pages that arrived before the failure are still valid.
    }
    return found
  }

  /** Whoever creates many partitions asks often, and little changes meanwhile. */
  #ownLoad(): Promise<Load> {
    const nowMs = performance.now()
    if (nowMs > this.#load.untilMs) {
      const untilMs = nowMs + Math.max(freshMs, this.#ports.host.all().length * freshMsEach)
      this.#load = { untilMs, found: this.#measureLoad() }
    }
    return this.#load.found
  }

  async #measureLoad(): Promise<Load> {
    const { host } = this.#ports
    const sleepingBytes = host.sleepers.notes().reduce((sum, [, note]) => sum + note.bytes, 0)
    const bytes = host.all().reduce((sum, partition) => {
      const { log, snapshots } = partition.status()
      return sum + log.diskBytes + (snapshots?.bytes ?? 0)
    }, sleepingBytes)
    const { freeBytes, totalBytes } = this.#disk.space ?? (await this.#disk.look())
    return { bytes, whyNot: freeBytes < totalBytes * freeShareMin ? 'has a full disk' : null }
  }

  #ownLed(after: string): readonly LedPartition[] {
    return this.#allOwnLed()
      .filter(({ partition }) => partition > after)
      .sort((a, b) => (a.partition < b.partition ? -1 : 1))
      .slice(0, ledMax)
  }

  #allOwnLed(): LedPartition[] {
    const { host, whyNotSettled } = this.#ports
    return host.ofUser().flatMap((each) => {
      const { partition, role, configuration, fence } = each.status()
      if (role !== 'leader') return []
      const voters = configuration.incoming.length
      const frozen = fence.isFrozen ? fence.epoch : null
      return [{ partition, voters, waitsFor: whyNotSettled(partition), frozen }]
    })
  }
}

/** The views for a partition that would have fewer copies for good only because a node is away for now: that one is chosen last, and
 *  gets its copy when it is back. */
export function withSilentNodes(views: readonly NodeView[], count: number): readonly NodeView[] {
  const readyCount = views.filter(({ whyNot }) => whyNot === null).length
  if (readyCount >= count) return views
  const last = { bytes: Number.MAX_SAFE_INTEGER, whyNot: null }
  return views.map((view) => (view.whyNot === silent ? { ...view, ...last } : view))
}

function readLed(value: unknown): LedPartition {
  const map = readRecord(value)
  return {
    partition: readWord(map, 'partition'),
    voters: readCount(map['voters'], 'voters'),
    waitsFor: map['waitsFor'] === null ? null : readWord(map, 'waitsFor'),
    frozen: typeof map['frozen'] === 'number' ? map['frozen'] : null,
  }
}
