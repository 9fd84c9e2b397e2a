import { backoffMs } from '../../base/backoff.js'
import { databaseOf } from '../../database/runtime/database.js'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import { encodeEngineEntry } from '../../machine/entries/entries.js'
import { describeDispute, versionsDiffer } from '../../machine/metadata/dispute-status.js'
import { undecidedCauses } from '../../machine/metadata/verdict.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import { readablePaths } from '../../os/pinned-paths.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts } from '../../telemetry/facts.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import { setStateAside } from '../replicas/copies.js'
import { handOver } from '../common/hand-over.js'
import { listOutvotedCopies, pruneOutvotedCopies } from './outvoted-copies.js'
import type { OutvotedCopy } from './outvoted-copies.js'
import { WatchedReplicas } from '../common/watched-replicas.js'

/** What disputes need from their node. */
export interface DisputePorts extends Pick<PeerNetwork, 'callReplica'> {
  readonly config: NodeConfig
  readonly host: PartitionHost
  readonly members: ClusterMembers
  readonly tasks: TaskGroup
  readonly compare: (partition: string) => Promise<unknown>
  readonly onProblem: (error: ClustorError) => void
}

interface Watched {
  readonly replica: Replica
  readonly machine: TypedMachine
  /** It changes when a peer's copy is installed. */
  comparedStateId: string
  wasDisputed: boolean
  nextComparisonMs: number
  comparisonCount: number
  /** How many peers were reachable at the last look during an open dispute. */
  reachableCount: number
  isAsking: boolean
}

const checkMs = 250
const listMs = 2_000
const callTimeoutMs = 1_000
const replacementTimeoutMs = 10 * 60_000
const pauseMsMax = 30_000
const replacementPauses = { msMin: checkMs, msMax: pauseMsMax }
/** A replica takes so many copies in a row from a leader with another SQLite version, and then none for so long. */
const mixedCopiesMax = 3
const mixedPauseMs = 60 * 60_000
/** A single voter gets no verdict, which would end the report of its replay with another SQLite. */
const foreignReportMs = 60 * 60_000
/** Of an undecided dispute's time, comparisons take at most the inverse of this. */
const restFactor = 20

/** Takes a disputed replica from its conflict through the verdict to its replacement (docs/explanation/divergence.md). Every step
 *  follows from the replica's stored dispute status, so it is repeated after a restart or a change of leader. */
export class Disputes {
  readonly #ports: DisputePorts
  readonly #watched: WatchedReplicas<Watched>
  /** The partitions led here of which a replica is being replaced. */
  readonly #replacing = new Set<string>()
  /** By partition, this node's replacements since its last quiet period. */
  readonly #replacements = new Map<string, { readonly count: number; readonly lastMs: number }>()
  #copies: readonly OutvotedCopy[] = []
  #areCopiesListed = false

  constructor(ports: DisputePorts) {
    this.#ports = ports
    this.#watched = new WatchedReplicas(() => {
      ports.tasks.every('settle disputes', checkMs, () => {
        for (const watched of this.#watched.takeDue()) this.#check(watched)
      })
      ports.tasks.every('list its outvoted states', listMs, () => this.#listCopies())
    })
  }

  add(replica: Replica, machine: TypedMachine): void {
    this.#watched.add({
      replica,
      machine,
      comparedStateId: machine.state.stateId,
      wasDisputed: false,
      nextComparisonMs: 0,
      comparisonCount: 0,
      reachableCount: 0,
      isAsking: false,
    })
    this.#areCopiesListed = false
  }

  problems(): MachineProblemFacts[] {
    const newestCopies = new Map(this.#copies.map((copy) => [copy.partition, copy]))
    return [
      ...this.#watched.running().flatMap((watched) => problemOf(watched) ?? []),
      ...[...newestCopies].map(([partition, { cause, directory }]): MachineProblemFacts => {
        return {
          partition,
          kind: 'replaced',
          error: `${cause}; that state is in ${readablePaths(directory)}`,
          hasOtherSqlite: cause.includes(versionsDiffer),
        }
      }),
    ]
  }

  peerHandlers(): PeerHandlers {
    return {
      'machine-standing': (request) => {
        const { replica, machine } = this.#find(request)
        const voters = replica.status().configuration.incoming
        return Promise.resolve({ isAnswering: !shouldHandOver(machine), voters })
      },
      'ask-replacement': (request) => {
        const own = this.#find(request)
        const { engine = null } = request
        if (engine !== null && engine !== engineOf(own.machine)) return Promise.resolve({})
        return this.#leadReplacement(own, readInteger(request, 'replica') as ReplicaId)
      },
      'replace-outvoted': (request) =>
        this.#replace(this.#find(request), readInteger(request, 'source') as ReplicaId),
      'offer-state': (request) => offerState(this.#find(request).replica),
    }
  }

  #find(request: ControlMap): Pick<Watched, 'replica' | 'machine'> {
    const partition = readText(request, 'partition')
    const replica = this.#ports.host.get(partition)
    const machine = typedMachineOf(replica)
    if (replica?.isStopped === false && machine !== undefined) return { replica, machine }
    throw new ClustorError('ERR_UNAVAILABLE', `this node does not run ${partition} at present`)
  }

  async #listCopies(): Promise<void> {
    if (this.#areCopiesListed && this.#copies.length === 0) return
    this.#areCopiesListed = true
    this.#copies = await listOutvotedCopies(this.#ports.config.dataDir)
  }

  #check(watched: Watched): void {
    const { replica, machine } = watched
    const { isDisputed, isOutvoted } = machine.checks
    if (isDisputed && !watched.wasDisputed) this.#begin(watched)
    watched.wasDisputed = isDisputed
    const needsComparison = isDisputed ? !isOutvoted : this.#isUncomparedCopy(watched)
    const isOpen = machine.metadata.dispute.openCause !== undefined
    const isUnfit = shouldHandOver(machine)
    if (needsComparison || isOpen || isUnfit) this.#watched.mark(watched)
    if (needsComparison) this.#compare(watched)
    if (isOpen) this.#resumeOpenDispute(watched)
    if (!isUnfit || watched.isAsking) return
    watched.isAsking = true
    const end = (): void => {
      watched.isAsking = false
    }
    const isPlanned = !isDisputed && databaseOf(machine)?.longWork.isTrying === true
    // Whatever fails is repeated, and `why` reports the replica meanwhile.
    const asked = replica.activity.leads
      ? handOver(replica, {
          isPlanned,
          isEligible: (voter) => this.#isAnswering(replica.name, voter),
        })
      : this.#askReplacement(watched)
    asked.then(end, end)
  }

  #begin(watched: Watched): void {
    const partition = watched.replica.name
    watched.comparisonCount = 0
    if (watched.nextComparisonMs !== Infinity) watched.nextComparisonMs = 0
    const message = `partition ${partition}: ${watched.machine.checks.refusal('ERR_UNAVAILABLE').message}`
    this.#ports.onProblem(
      new ClustorError('ERR_REPLICAS_DIFFER', message, { fields: { partition } }),
    )
  }

  /** Writes wait for the verdict, so the leader compares again, and at once when a voter has returned. */
  #resumeOpenDispute(watched: Watched): void {
    if (!watched.replica.activity.leads || watched.nextComparisonMs === Infinity) return
    const reachable = watched.replica
      .status()
      .peers.filter(({ isUnreachable }) => isUnreachable !== true)
    if (reachable.length > watched.reachableCount)
      watched.nextComparisonMs = watched.comparisonCount = 0
    watched.reachableCount = reachable.length
    this.#compare(watched)
  }

  /** Until it has been compared, a copy has no vote of its own in a dispute. */
  #isUncomparedCopy({ replica, machine, comparedStateId }: Watched): boolean {
    if (machine.state.stateId === comparedStateId || !machine.metadata.rules.hasVerdicts)
      return false
    const { voters, replica: self, appliedIndex, snapshots } = replica.status()
    const isInstalled = voters.includes(self) && appliedIndex >= (snapshots?.index ?? 0)
    return isInstalled && this.#ports.config.options.compareIntervalMs > 0
  }

  #compare(watched: Watched): void {
    const startMs = performance.now()
    if (startMs < watched.nextComparisonMs || watched.replica.status().leader === null) return
    watched.nextComparisonMs = Infinity
    watched.comparedStateId = watched.machine.state.stateId
    const end = (factor: number): void => {
      const nowMs = performance.now()
      const count = watched.comparisonCount++
      const restMs = Math.min(factor, count) * (nowMs - startMs)
      watched.nextComparisonMs = nowMs + restMs + Math.min(pauseMsMax, checkMs * 1.5 ** count)
    }
    this.#ports.compare(watched.replica.name).then(
      () => end(restFactor),
      () => end(0),
    )
  }

  #isAnswering(partition: string, voter: ReplicaId): Promise<boolean> {
    return this.#ports
      .callReplica(voter, { call: 'machine-standing', partition }, callTimeoutMs)
      .then(
        ({ isAnswering }) => isAnswering === true,
        () => false,
      )
  }

  async #askReplacement({ replica, machine }: Watched): Promise<void> {
    const { members, callReplica } = this.#ports
    const { partition, leader } = replica.status()
    const { count = 0, lastMs = -Infinity } = this.#replacements.get(partition) ?? {}
    // A command that is not deterministic would otherwise have the state copied without a pause.
    const isDue = performance.now() >= lastMs + backoffMs(replacementPauses, count)
    const peer = members.peers.find(({ node }) => node === leader)
    if (!machine.checks.isOutvoted || !isDue || peer === undefined) return
    // A copy from another SQLite version may soon differ again, so after a few this replica waits for a leader with its own.
    const isFutile =
      count >= mixedCopiesMax &&
      machine.metadata.dispute.foreign !== undefined &&
      performance.now() < lastMs + mixedPauseMs
    const engine = isFutile ? engineOf(machine) : null
    const request = { call: 'ask-replacement', partition, replica: members.self, engine }
    await callReplica(peer.replica, request, replacementTimeoutMs).catch((error: unknown) => {
      if (error instanceof ClustorError && error.code === 'ERR_DISK_FULL')
        this.#ports.onProblem(error)
    })
  }

  /** A replica does not vote while it restarts with its new state, so the leader lets one go at a time. */
  async #leadReplacement(
    { replica }: Pick<Watched, 'replica'>,
    outvoted: ReplicaId,
  ): Promise<ControlMap> {
    const { name: partition } = replica
    if (this.#replacing.has(partition)) return {}
    this.#replacing.add(partition)
    try {
      const request = { call: 'replace-outvoted', partition, source: this.#ports.members.self }
      return await this.#ports.callReplica(outvoted, request, replacementTimeoutMs)
    } finally {
      this.#replacing.delete(partition)
    }
  }

  async #replace(
    watched: Pick<Watched, 'replica' | 'machine'>,
    from: ReplicaId,
  ): Promise<ControlMap> {
    const { config, host, callReplica, compare } = this.#ports
    const { replica, machine } = watched
    const { name: partition } = replica
    if (!machine.checks.isOutvoted) return {}
    const { count = 0, lastMs = -Infinity } = this.#replacements.get(partition) ?? {}
    const quietMs = machine.metadata.dispute.foreign === undefined ? 10 * pauseMsMax : mixedPauseMs
    const isRepeated = performance.now() - lastMs < quietMs
    this.#replacements.set(partition, {
      count: isRepeated ? count + 1 : 1,
      lastMs: performance.now(),
    })
    await pruneOutvotedCopies(config.dataDir, partition)
    if (!machine.state.isOnDisk) {
      machine.isBeingSetAside = true
      await replica.snapshot().finally(() => (machine.isBeingSetAside = false))
    }
    await replica.snapshots.replaceState({
      from,
      prepare: () => callReplica(from, { call: 'offer-state', partition }, replacementTimeoutMs),
      swap: (adopt, own) =>
        this.#swap(watched, adopt, machine.state.isOnDisk ? undefined : own?.directory),
    })
    await host.whenOpen(partition)
    // It gives the copy a vote of its own. The periodic comparison makes up for one that fails.
    await compare(partition).catch(() => undefined)
    return {}
  }

  #swap(
    { replica, machine }: Pick<Watched, 'replica' | 'machine'>,
    adopt: () => Promise<unknown>,
    snapshot: string | undefined,
  ): void {
    const { config, host } = this.#ports
    const supervised = host.supervisor.get(replica.name)
    const cause = describeDispute(machine.metadata.dispute)
    const error = new ClustorError('ERR_REPLICAS_DIFFER', cause)
    // An operator may have chosen this state meanwhile.
    if (!machine.checks.isOutvoted || supervised?.running?.replica !== replica) return
    if (supervised.report({ log: 'intact', state: 'outvoted', error }) !== 'replace-state') return
    supervised.restart(() =>
      setStateAside(config.dataDir, replica.name, { cause, snapshot, adopt }),
    )
  }
}

function problemOf({ replica, machine }: Watched): MachineProblemFacts | null {
  const {
    checks,
    metadata: { dispute },
  } = machine
  const { name: partition } = replica
  if (!checks.isDisputed) {
    if (!replica.activity.leads) return null
    if (dispute.openCause !== undefined)
      return { partition, kind: 'undecided', error: undecidedCauses[dispute.openCause] }
    const isRecent = performance.now() - checks.foreignReplayMs < foreignReportMs
    if (dispute.foreign === undefined || !isRecent || replica.status().voters.length > 1)
      return null
    const { ranOn, replayedOn } = dispute.foreign
    return {
      partition,
      kind: 'other-sqlite',
      error: `${ranOn} answered, and ${replayedOn} replayed`,
    }
  }
  const cause = checks.isOutvoted ? null : checks.undecidedCause
  const open = cause === null ? '' : `; there is no verdict, because ${undecidedCauses[cause]}`
  return {
    partition,
    kind: checks.isOutvoted ? 'outvoted' : 'disputed',
    error: describeDispute(dispute) + open,
    needsSnapshot: (replica.status().snapshots?.incoming ?? null) !== null,
    hasOtherSqlite: dispute.foreign !== undefined,
  }
}

const engineOf = ({ state }: TypedMachine): string | null =>
  state.isOnDisk ? state.disk.engine : null

const shouldHandOver = (machine: TypedMachine): boolean =>
  machine.checks.isDisputed || databaseOf(machine)?.shouldHandOver === true

/** Makes a copy of a new entry. Only a leader that is not disputed can append one. */
async function offerState(replica: Replica): Promise<ControlMap> {
  const { index } = await replica.propose(encodeEngineEntry({ kind: 'check' }))
  // A snapshot that was already being taken is older.
  if ((await replica.snapshot()).index < index) await replica.snapshot()
  if ((await replica.snapshots.copies.make()).index >= index) return {}
  throw new ClustorError('ERR_BUSY', 'an older copy is still being sent')
}
