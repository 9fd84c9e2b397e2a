import { feedsOf, judgeBarrier } from '../../control-plane/apply-feeds.js'
import { readFeedChange } from '../../control-plane/feeds.js'
import type {
  Barrier,
  BarrierStatus,
  Cutover,
  FeedChange,
  FeedViews,
  Routing,
  Warmup,
  WarmupRecord,
} from '../../control-plane/feeds.js'
import { membersOf } from '../../control-plane/wanted-members.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { Authority } from './authority.js'
import { noControl } from './no-control.js'
import type { ControlPlane } from './control-plane.js'

/** What the feeds need from their node. */
interface ControlFeedsPorts {
  /** Null without `machines`. */
  readonly control: ControlPlane | null
  readonly authority: Authority
  readonly members: ClusterMembers
  readonly host: PartitionHost
}

/** What a program reads from `_control` and keeps there: `node.control`.
 *
 *  Reads come from this node's copy. A change resolves when it is decided and, while a leader is known, this node's copy shows it.
 *  Every change is safe to repeat, and throws ERR_CONTROL_UNAVAILABLE without a majority and ERR_GATE_CLOSED before the gate `feeds`. */
export class ControlFeeds implements FeedViews {
  readonly #ports: ControlFeedsPorts

  constructor(ports: ControlFeedsPorts) {
    this.#ports = ports
  }

  /** False until this node's copy of `_control` records the founding of the cluster. */
  get hasBegun(): boolean {
    return this.#ports.authority.state.version > 0
  }

  /** The placement and known leader of each partition, sorted by name. */
  routing(): readonly Routing[] {
    const { state } = this.#control
    const rows = state.partitions.map((each): Routing => {
      const { term = 0, leader = null } = this.#ports.host.get(each.name)?.status() ?? {}
      const members = membersOf(state, each).map(({ node }) => node)
      return { partition: each.name, routingEpoch: each.routingEpoch, term, members, leader }
    })
    return rows.sort((a, b) => (a.partition < b.partition ? -1 : 1))
  }

  /** Every gate that this node knows, and whether the cluster has enabled it. */
  features(): ReturnType<FeedViews['features']> {
    const {
      control,
      authority: { gates },
      members,
    } = this.#ports
    if (control === null) throw noControl(members)
    return members.knownGates.map((gate) => ({ gate, isEnabled: gates.includes(gate) }))
  }

  /** The latest record for each node, partition and bundle that a barrier waits for. */
  warmups(): readonly WarmupRecord[] {
    return feedsOf(this.#control.state).warmups
  }

  /** Every barrier, oldest first, with its state evaluated by this node's clock. */
  barriers(): readonly BarrierStatus[] {
    const { state } = this.#control
    return feedsOf(state).barriers.map((barrier) => judgeBarrier(state, barrier, Date.now()))
  }

  /** The URL that each current node has published with `announce`, by node name. */
  urls(): Readonly<Record<string, string>> {
    const { state } = this.#control
    const told = Object.entries(feedsOf(state).urls)
    return Object.fromEntries(
      told.filter(([name]) => state.nodes.some(({ node }) => node === name)),
    )
  }

  /** The latest cutover; epoch 1 with no routes before the first one. */
  cutover(): Cutover {
    return feedsOf(this.#control.state).cutover
  }

  /** Says where this node answers HTTP. */
  announce(url: string): Promise<void> {
    return this.#change({ what: 'url', node: this.#ports.members.own.node, url })
  }

  /** Raises a barrier, in the place of the one with its id. @throws ERR_BARRIER while that one is passed for another bundle. */
  raiseBarrier(barrier: Barrier): Promise<void> {
    return this.#change({ what: 'raise', barrier })
  }

  /** Says how far replicas of this node are; again within the barrier's `windowMs`. @throws ERR_NOT_FOUND without a barrier. */
  warmup(...warmups: readonly Warmup[]): Promise<void> {
    return this.#change({ what: 'warmup', node: this.#ports.members.own.node, warmups })
  }

  /** Decides the activation, which cannot be withdrawn then. @throws ERR_BARRIER unless it is ready; ERR_NOT_FOUND */
  passBarrier({ id, bundle }: Pick<Barrier, 'id' | 'bundle'>): Promise<void> {
    return this.#change({ what: 'pass', id, bundle })
  }

  /** Removes a barrier with its records, without an activation. @throws ERR_BARRIER when it is passed. */
  withdrawBarrier({ id, bundle }: Pick<Barrier, 'id' | 'bundle'>): Promise<void> {
    return this.#change({ what: 'withdraw', id, bundle })
  }

  /** Removes a passed barrier with its records: every partition has activated its bundle. */
  finishBarrier({ id, bundle }: Pick<Barrier, 'id' | 'bundle'>): Promise<void> {
    return this.#change({ what: 'finish', id, bundle })
  }

  /** Stores a new epoch with its routes, and raises every routing epoch. @throws ERR_FENCE_EPOCH unless the epoch rises. */
  cutOver(cutover: Cutover): Promise<void> {
    return this.#change({ what: 'cutover', cutover })
  }

  /** Chooses the voters of `_control`; none leaves the choice to the cluster. Partitions that are on every node take the same ones,
   *  and others up to three. Leaders carry it out afterwards. @throws ERR_NODE_UNKNOWN; ERR_MEMBERSHIP_REFUSED for more than five. */
  chooseVoters(nodes: readonly string[]): Promise<void> {
    return this.#change({ what: 'voters', nodes })
  }

  get #control(): ControlPlane {
    const { control } = this.#ports
    if (control !== null) return control
    throw noControl(this.#ports.members)
  }

  async #change(change: FeedChange): Promise<void> {
    const control = this.#control
    // A leader of an older version would not know the change.
    if (this.hasBegun) this.#ports.authority.assertMayUse('feeds')
    await control.decideRepeatably({ kind: 'feeds', change: readFeedChange(change) })
    await control.hearsAll()
  }
}
