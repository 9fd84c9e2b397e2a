import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { Replica } from '../../replica/replica.js'
import type { MachineProblemFacts } from '../../telemetry/facts.js'
import type { TaskGroup } from '../common/task-group.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { Finding } from '../replicas/findings.js'
import { handOver } from '../common/hand-over.js'
import { WatchedReplicas } from '../common/watched-replicas.js'

/** What the watch needs from its node. */
export interface StateWatchPorts extends Pick<PeerNetwork, 'callReplica'> {
  readonly members: ClusterMembers
  readonly tasks: TaskGroup
  readonly report: (partition: string, finding: Finding) => void
  readonly compare: (partition: string) => Promise<unknown>
}

interface Watched {
  readonly replica: Replica
  readonly machine: TypedMachine
  damage: string | null
  /** For how many consecutive checks the machine has been waiting for its storage. */
  waitingCount: number
  /** The last migration after which the replicas were compared. */
  comparedIndex: number
  /** Of the last snapshot that was taken for such an entry, or for a verdict. */
  snapshotIndex: number
}

const checkMs = 500
const callTimeoutMs = 1_000
/** A shorter wait is not worth a report or a change of leader. */
const waitingCountMin = 3
/** Every replica may have the same problem, and they would pass the leadership around. */
const checksPerTransfer = 10

/** Watches the machines that have a storage. It has a damaged one replaced, moves the leadership away from one that cannot apply,
 *  and keeps migrations from being replayed. */
export class StateWatch {
  readonly #ports: StateWatchPorts
  readonly #watched: WatchedReplicas<Watched>
  /** Those that need a snapshot. */
  readonly #migrated = new Set<Watched>()
  #checkCount = 0

  constructor(ports: StateWatchPorts) {
    this.#ports = ports
    this.#watched = new WatchedReplicas(() => {
      ports.tasks.every('check its databases', checkMs, () => this.#checkAll())
      ports.tasks.every('take a snapshot after a migration', checkMs, () =>
        this.#followMigrations(),
      )
    })
  }

  add(replica: Replica, machine: TypedMachine): void {
    this.#watched.add({
      replica,
      machine,
      damage: null,
      waitingCount: 0,
      comparedIndex: 0,
      snapshotIndex: 0,
    })
    skipFirstVersion(replica, machine)
  }

  problems(): MachineProblemFacts[] {
    return this.#watched
      .running()
      .flatMap(({ replica, damage, waitingCount }): MachineProblemFacts[] => {
        const { name: partition, applyError } = replica
        if (damage !== null) return [{ partition, kind: 'damaged', error: damage }]
        // A full disk has a reason of its own.
        if (applyError?.code !== 'ERR_UNAVAILABLE' || waitingCount < waitingCountMin) return []
        return [{ partition, kind: 'waiting', error: applyError.message }]
      })
  }

  /** Takes a snapshot of each state in memory that has no other replica, so that the next start replays no command. */
  snapshotSoleReplicas(): Promise<unknown>[] {
    return this.#watched.running().flatMap(({ replica, machine }) => {
      const { role, voters, appliedIndex, snapshots } = replica.status()
      const isSole = role === 'leader' && voters.length === 1
      const isDue =
        machine.activation.storage === 'memory' && appliedIndex > (snapshots?.index ?? 0)
      return isSole && isDue ? [replica.snapshot()] : []
    })
  }

  #checkAll(): void {
    const inTurn = new Set(this.#watched.takeInTurn())
    const failures: unknown[] = []
    this.#checkCount += 1
    for (const watched of new Set([...inTurn, ...this.#watched.takeActive()])) {
      const isWaiting = watched.replica.applyError !== null
      if (isWaiting) this.#watched.mark(watched)
      if (needsSnapshot(watched)) this.#migrated.add(watched)
      watched.waitingCount = isWaiting ? watched.waitingCount + 1 : 0
      if (watched.waitingCount % checksPerTransfer === waitingCountMin) tryHandOver(watched.replica)
      try {
        if (isWaiting || inTurn.has(watched)) this.#inspect(watched)
      } catch (error) {
        failures.push(error)
      }
    }
    if (failures.length > 0) throw failures[0]
  }

  #inspect(watched: Watched): void {
    const { replica, machine } = watched
    watched.damage = machine.state.inspect()
    if (watched.damage === null) return
    const error = new ClustorError('ERR_SNAPSHOT_CORRUPT', watched.damage)
    const finding = { log: 'intact', state: 'damaged', error } as const
    this.#ports.report(replica.name, finding)
    if (replica.isStopped) return
    if (this.#checkCount % checksPerTransfer === 0) tryHandOver(replica)
    // The next inspection asks again.
    this.#reportWithCurrentVoters(replica, finding).catch(() => undefined)
  }

  /** A damaged replica may apply nothing, and then does not learn that a voter was added to relieve it. */
  async #reportWithCurrentVoters(replica: Replica, finding: Finding): Promise<void> {
    const { members, callReplica, report } = this.#ports
    const { partition, leader } = replica.status()
    const peer = members.peers.find(({ node }) => node === leader)
    if (peer === undefined) return
    const { voters } = await callReplica(
      peer.replica,
      { call: 'machine-standing', partition },
      callTimeoutMs,
    )
    if (!replica.isStopped) report(partition, { ...finding, voters: voters as ReplicaId[] })
  }

  /** A rejected migration may be corrected, and the code of a successful one deleted. Neither can be replayed after that, nor
   *  can disputed commands. */
  async #followMigrations(): Promise<void> {
    for (const watched of [...this.#migrated]) {
      const { replica, machine } = watched
      const { migrationIndex, checks } = machine
      const isDue = needsSnapshot(watched) && !replica.isStopped
      if (!isDue) this.#migrated.delete(watched)
      if (!isDue || checks.isDisputed || replica.applyError !== null) continue
      // A snapshot that was already being taken is from before the entry.
      watched.snapshotIndex = (await replica.snapshot()).index
      if (checks.unrepeatableIndex > 0) replica.fillEmptyReplicasFromSnapshot()
      if (watched.snapshotIndex < migrationIndex || watched.comparedIndex === migrationIndex)
        continue
      watched.comparedIndex = migrationIndex
      skipFirstVersion(replica, machine)
      // The periodic comparison makes up for one that fails.
      if (replica.activity.leads) this.#ports.compare(replica.name).catch(() => undefined)
    }
  }
}

const needsSnapshot = ({ machine, snapshotIndex }: Watched): boolean =>
  snapshotIndex < Math.max(machine.migrationIndex, machine.checks.unrepeatableIndex)

/** An empty replica may lack the code of the version with which the log begins. */
function skipFirstVersion(replica: Replica, machine: TypedMachine): void {
  if (machine.activation.version > 1) replica.fillEmptyReplicasFromSnapshot()
}

/** A transfer that fails is repeated later. */
function tryHandOver(replica: Replica): void {
  handOver(replica, { isPlanned: false }).catch(() => undefined)
}
