import { randomBytes } from 'node:crypto'

import { ClustorError, messageOf } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import { compareDigests, standingDivergence } from '../../control-plane/comparison.js'
import type { Comparison } from '../../control-plane/comparison.js'
import { gateClosedText } from '../../control-plane/gates.js'
import type { UndecidedCause } from '../../machine/metadata/verdict.js'
import { memberIds } from '../../raft/membership.js'
import type { Replica } from '../../replica/replica.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { nodeClosed } from '../common/node-closed.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import { proposeVerdict } from './propose-verdict.js'
import type { ReportedDigest, Settlement } from './propose-verdict.js'

export interface ComparisonPorts {
  readonly config: NodeConfig
  readonly host: PartitionHost
  readonly members: ClusterMembers
  readonly mayUse: (gate: 'comparisons' | 'release-0-8') => boolean
  readonly callReplica: PeerNetwork['callReplica']
  readonly tasks: TaskGroup
  readonly onProblem: (error: ClustorError) => void
}

/** A comparison, and whether the partition repairs what it has found. */
export interface SettledComparison {
  readonly comparison: Comparison
  readonly settlement: Settlement
}

/** What this node knows of the comparisons of one partition. */
interface Known {
  /** Of the last mark. */
  readonly index: number
  readonly nextMs: number
  readonly divergence: Comparison | null
}

const lookMsMax = 5_000
/** A replica that differs is compared again this soon, so that the reason ends once it has healed. */
const recheckMs = 30_000
/** Comparisons take at most a thousandth of the time. */
const restFactor = 1_000
/** So much of a comparison's time is taken to be round trips. */
const freeMs = 300
/** A snapshot that is being taken ends first. */
const expectTimeoutMs = 15_000
const digestTimeoutMs = 10 * 60_000
const reachCheckMs = 500

/** Compares the replicas of the partitions that this node leads, and keeps what any leader has found (docs/explanation/divergence.md). */
export class Comparisons {
  readonly #ports: ComparisonPorts
  /** By replica, so that a partition that is deleted or rebuilt here starts afresh. */
  readonly #known = new WeakMap<Replica, Known>()
  readonly #running = new Map<string, Promise<unknown>>()

  constructor(ports: ComparisonPorts) {
    const { compareIntervalMs } = ports.config.options
    this.#ports = ports
    if (compareIntervalMs === 0) return
    const lookMs = Math.min(lookMsMax, compareIntervalMs)
    ports.tasks.every('compare replicas', lookMs, () => this.#compareDue())
  }

  /** The newest comparison of each partition whose replicas are known to differ. */
  divergences(): Comparison[] {
    return this.#ports.host.all().flatMap((replica) => this.#known.get(replica)?.divergence ?? [])
  }

  hasDivergence(replica: Replica): boolean {
    return (this.#known.get(replica)?.divergence ?? null) !== null
  }

  /** Compares now, at the leader, after any comparison that is under way.
   *  @param chosen see Poll. @throws ERR_GATE_CLOSED; as `propose`. */
  async compare(partition: string, chosen?: string): Promise<SettledComparison> {
    while (this.#running.has(partition)) await this.#running.get(partition)
    const checks = typedMachineOf(this.#ports.host.get(partition))?.checks
    const done = this.#compare(partition, chosen).finally(() => {
      this.#running.delete(partition)
      if (checks !== undefined) checks.isAwaitingVerdict = false
    })
    this.#running.set(
      partition,
      done.catch(() => null),
    )
    return done
  }

  peerHandlers(): PeerHandlers {
    const replicaOf = (request: ControlMap): Replica =>
      this.#replica(readText(request, 'partition'))
    return {
      'expect-mark': async (request) => {
        const replica = replicaOf(request)
        const termMax = request['term'] === undefined ? Infinity : readInteger(request, 'term')
        await replica.digests.expect(readText(request, 'id'), termMax)
        return { needsVerdict: typedMachineOf(replica)?.checks.needsVerdict === true }
      },
      digest: async (request) => {
        const replica = replicaOf(request)
        const digest = await replica.digests.digest(readText(request, 'id'))
        return { digest, report: typedMachineOf(replica)?.reportAtDigest ?? null }
      },
      'note-comparison': (request) => {
        // Another node of this cluster made it.
        const comparison = request['comparison'] as Comparison
        const divergence = (request['divergence'] ?? null) as Comparison | null
        this.#note(replicaOf(request), comparison.index, divergence, Number(request['tookMs']))
        const checks = typedMachineOf(replicaOf(request))?.checks
        if (checks !== undefined)
          checks.undecidedCause = (request['undecided'] ?? null) as UndecidedCause | null
        return Promise.resolve({})
      },
    }
  }

  async #compare(partition: string, chosen?: string): Promise<SettledComparison> {
    const { members, callReplica, mayUse } = this.#ports
    if (!mayUse('comparisons'))
      throw new ClustorError('ERR_GATE_CLOSED', gateClosedText('comparisons'))
    const replica = this.#replica(partition)
    const { configuration, voters, appliedIndex, term } = replica.status()
    const ids = memberIds(configuration)
    const checks = typedMachineOf(replica)?.checks
    const isDisputed = checks !== undefined && (checks.isDisputed || checks.hasOpenDispute)
    if ((ids.length < 2 && !isDisputed) || !replica.digests.isSupported) {
      this.#note(replica, appliedIndex, null, 0)
      return { comparison: compareDigests(partition, appliedIndex, []), settlement: 'manual' }
    }
    const request = { partition, id: randomBytes(16).toString('hex') }
    const expecting = ids.map(async (id) => {
      const { needsVerdict } = await callReplica(
        id,
        { ...request, call: 'expect-mark', ...(mayUse('release-0-8') && { term }) },
        expectTimeoutMs,
      )
      if (checks !== undefined && needsVerdict === true && voters.includes(id))
        checks.isAwaitingVerdict = true
    })
    await Promise.allSettled(expecting)
    // It was elected again meanwhile, so the replicas have stopped waiting for this mark.
    if (replica.leadingTerm > term) return this.#compare(partition, chosen)
    const index = await replica.digests.mark(request.id)
    const startMs = performance.now()
    const digestOf = async (id: ReplicaId, at: number): Promise<ReportedDigest> => {
      const row = { node: members.get(id)?.node ?? `replica ${id}`, isVoter: voters.includes(id) }
      try {
        await expecting[at]
        const { digest, report = null } = await whileReachable(replica, id, () =>
          callReplica(id, { ...request, call: 'digest' }, digestTimeoutMs),
        )
        return {
          ...row,
          digest: typeof digest === 'string' ? digest : null,
          problem: null,
          report: report as ReportedDigest['report'],
        }
      } catch (error) {
        return { ...row, digest: null, problem: messageOf(error), report: null }
      }
    }
    const digests = await Promise.all(ids.map(digestOf))
    if (this.#ports.tasks.signal.aborted) throw nodeClosed()
    const tookMs = Math.round(performance.now() - startMs)
    const poll = { index, leader: this.#ports.config.nodeId, chosen }
    const settlement = await proposeVerdict(replica, digests, poll)
    const counted = compareDigests(
      partition,
      index,
      digests.map(({ report: _report, ...row }) => row).sort((a, b) => (a.node < b.node ? -1 : 1)),
    )
    const comparison = settlement === 'undecided' ? withoutMajority(counted) : counted
    const divergence = standingDivergence(this.#known.get(replica)?.divergence ?? null, comparison)
    const undecided = checks?.undecidedCause ?? null
    const note = { call: 'note-comparison', partition, comparison, divergence, tookMs, undecided }
    await Promise.allSettled(ids.map((id) => callReplica(id, note, expectTimeoutMs)))
    return { comparison, settlement }
  }

  #note(replica: Replica, index: number, divergence: Comparison | null, tookMs: number): void {
    const { config, onProblem } = this.#ports
    const wasKnown = (this.#known.get(replica)?.divergence ?? null) !== null
    const intervalMs = Math.max(config.options.compareIntervalMs, restFactor * (tookMs - freeMs))
    const waitMs = divergence === null ? intervalMs : Math.min(intervalMs, recheckMs + 20 * tookMs)
    this.#known.set(replica, { index, nextMs: performance.now() + waitMs, divergence })
    if (divergence === null || wasKnown) return
    const { partition, differing } = divergence
    const message = `the state of ${partition} differs on ${differing.join(', ')} at index ${index}; clustor why shows the remedy`
    onProblem(new ClustorError('ERR_REPLICAS_DIFFER', message, { fields: { partition, index } }))
  }

  /** One partition at a time, so that a node with thousands of them is not busy with all at once. */
  async #compareDue(): Promise<void> {
    const { host, mayUse, tasks } = this.#ports
    if (!mayUse('comparisons')) return
    for (const replica of host.ofUser() as Replica[]) {
      if (tasks.signal.aborted || !this.#isDue(replica)) continue
      await this.compare(replica.name).catch(() => {
        // Whatever keeps the mark from being committed has a reason of its own.
        const { index = 0, divergence = null } = this.#known.get(replica) ?? {}
        this.#note(replica, index, divergence, 0)
      })
    }
  }

  #isDue(replica: Replica): boolean {
    const known = this.#known.get(replica)
    if (known === undefined) this.#note(replica, 0, null, 0)
    if (known === undefined || !replica.activity.leads || performance.now() < known.nextMs)
      return false
    return known.divergence !== null || replica.readLocal(() => null).appliedIndex > known.index
  }

  #replica(partition: string): Replica {
    const found = this.#ports.host.get(partition)
    if (found !== undefined) return found
    const message = `${this.#ports.config.nodeId} does not run ${partition} at present`
    throw new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition } })
  }
}

/** The leader may learn only during the call that the replica needs a snapshot. */
async function whileReachable(
  leader: Replica,
  id: ReplicaId,
  call: () => Promise<ControlMap>,
): Promise<ControlMap> {
  if (needsWithheldCopy(leader, id)) throw waitsForVerdict()
  let timer: NodeJS.Timeout | undefined
  return new Promise<ControlMap>((resolve, reject) => {
    timer = setInterval(() => {
      if (needsWithheldCopy(leader, id)) reject(waitsForVerdict())
    }, reachCheckMs).unref()
    call().then(resolve, reject)
  }).finally(() => clearInterval(timer))
}

/** A disputed leader makes no copy of its state, so waiting for a replica that needs one would only delay the verdict. */
function needsWithheldCopy(leader: Replica, id: ReplicaId): boolean {
  const machine = typedMachineOf(leader)
  if (machine?.checks.isDisputed !== true || !machine.state.isOnDisk) return false
  const { peers, firstIndex } = leader.status()
  const peer = peers.find(({ replica }) => replica === id)
  return peer !== undefined && (peer.state === 'snapshot' || peer.nextIndex < firstIndex)
}

function waitsForVerdict(): ClustorError {
  const message = 'the replica needs a snapshot, which it gets once the dispute is settled'
  return new ClustorError('ERR_UNAVAILABLE', message)
}

/** Equal digests are no majority if they are copies of one state. */
function withoutMajority(comparison: Comparison): Comparison {
  const { majority, differing } = comparison
  if (differing.length === 0) return comparison
  return { ...comparison, majority: [], differing: [...majority, ...differing].sort() }
}
