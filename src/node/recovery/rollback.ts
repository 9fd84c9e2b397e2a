/** Rolls a partition of a running cluster back to its backup (docs/explanation/new-history.md). */
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import type { MachineFactory } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import type {
  RollbackPreview,
  RollbackRequest,
  RolledBack,
} from '../../control-plane/administration.js'
import type { ControlNode } from '../../control-plane/control-state.js'
import { codeOf } from '../../machine/definition.js'
import { unlessAborted } from '../../replica/snapshots/unless-aborted.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { RequestNotes } from '../common/request-notes.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { firstEpoch } from '../members/log-epoch.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { SupervisedPartition } from '../partitions/supervised-partition.js'
import type { Creation } from '../replicas/copies.js'
import { inspectSurvivor } from '../replicas/survivor.js'
import { offlineRollbackHandlers } from './accept-rollback.js'
import { checkCoverage } from './backup-coverage.js'
import type { LeaderCut } from './backup-coverage.js'
import { findRollback, previewOf, withWholeGroups } from './find-backup.js'
import type { FoundBackup } from './find-backup.js'
import { beginHistory } from './new-history.js'
import { restoreTo } from './restore-backup.js'
import type { RestoreSource } from './restore-backup.js'
import { RollbackClaim } from './rollback-claim.js'
import type { CurrentHistory } from './rollback-claim.js'
import { assertRunnable } from './trial-run.js'

export interface RollbackPorts extends Pick<PeerNetwork, 'callReplica' | 'isConnected'> {
  readonly config: NodeConfig
  readonly members: ClusterMembers
  readonly host: PartitionHost
  readonly machines: Readonly<Record<string, MachineFactory>> | undefined
  /** Ends with the node. */
  readonly signal: AbortSignal
}

/** What `_control` knows of the partition. */
export interface RollbackPlan extends Creation {
  /** Its name in `machines`. */
  readonly machine: string
  readonly holders: readonly Pick<ControlNode, 'node' | 'replica'>[]
  /** How many of them are to vote. */
  readonly voterCount: number
  /** Whether the gate `exact-recovery` is open, so that the leader updates the backup first. */
  readonly asksLeader: boolean
}

/** What one holder answers. */
interface Position {
  /** That of its log, or the one that it has promised to wait for. */
  readonly epoch: number
  readonly lastIndex: number
  /** Of its configuration; none unless its replica runs on a complete log. */
  readonly voterSets: readonly (readonly ReplicaId[])[]
  /** From a leader that was asked about a time. */
  readonly cut?: LeaderCut
}

interface Round {
  readonly positions: ReadonlyMap<ReplicaId, Position>
  /** Each holder that did not answer, and why. */
  readonly failures: readonly string[]
}

interface Attempt {
  readonly source: RestoreSource
  readonly found: FoundBackup
  readonly claim: RollbackClaim
  /** The epoch that it ends. */
  readonly epoch: number
}

const askTimeoutMs = 10_000
/** Together, these leave a leader time to answer. */
const electionMs = 3_000
const uploadTimeoutMs = 6_000
/** How long a holder waits for its replica to open, before it refuses to answer. */
const openingMs = 5_000
const lookMs = 50
/** A rollback that has its majority waits for the other connected holders for as long again, and this much more. */
const stragglerMs = 30_000

export class Rollbacks {
  readonly #ports: RollbackPorts
  /** By partition: the rollback that runs here, or the last one if it succeeded. */
  readonly #runs = new Map<string, { key: unknown; done: Promise<RolledBack>; isOver: boolean }>()

  constructor(ports: RollbackPorts) {
    this.#ports = ports
  }

  peerHandlers(): PeerHandlers {
    const replicaOf = (request: ControlMap): SupervisedPartition =>
      this.#replica({
        name: readText(request, 'partition'),
        created: readInteger(request, 'created'),
      })
    return {
      ...offlineRollbackHandlers(this.#ports.host, this.#ports.config.dataDir),
      epoch: async (request) => {
        const { atMs } = request
        await this.#whileOpening(readText(request, 'partition'))
        const cut = typeof atMs === 'number' ? await this.#cutAt(replicaOf(request), atMs) : null
        return { ...this.#positionOf(replicaOf(request)), ...(cut && { cut }) }
      },
      'leave-epoch': async (request) => {
        await this.#whileOpening(readText(request, 'partition'))
        return { ...(await this.#leave(replicaOf(request), readInteger(request, 'epoch'))) }
      },
    }
  }

  /** To be called on a node that holds the partition, whose copy then becomes the only voter of a new epoch. */
  run(
    plan: RollbackPlan,
    request: RollbackRequest,
    notes: RequestNotes | null,
  ): Promise<RolledBack> {
    const { name } = plan
    const key = request.idempotencyKey ?? Symbol()
    const earlier = this.#runs.get(name)
    if (earlier?.key === key) return earlier.done
    if (earlier?.isOver === false) {
      const message = `another rollback of ${name} is running on ${this.#ports.config.nodeId}`
      throw new ClustorError('ERR_MEMBERSHIP_REFUSED', message, { fields: { partition: name } })
    }
    const claim = new RollbackClaim(name, notes, request.endsEpoch)
    const run = { key, done: this.#runOnce(plan, request, claim).catch(asRefusal), isOver: false }
    this.#runs.set(name, run)
    run.done.then(
      () => (run.isOver = true),
      () => this.#runs.delete(name),
    )
    return run.done
  }

  /** Resolves when a majority of the holders vote in the new history, so that no later write depends on one disk.
   *  @throws ERR_TIMEOUT; ERR_CLOSED when the node closes. */
  async untilReplicated(
    { name, voterCount, holders }: RollbackPlan,
    { epoch, index }: RolledBack,
    timeoutMs: number,
  ): Promise<void> {
    const { host, members, isConnected, signal } = this.#ports
    const wanted = Math.min(voterCount, holders.length)
    const startMs = performance.now()
    let endMs = startMs + timeoutMs
    while (!signal.aborted) {
      const status = host.get(name)?.status()
      // The restored snapshot and log begin with the voters of the old history.
      const isReplaying =
        status === undefined ||
        status.appliedIndex <= index ||
        (host.historyOf(name)?.epoch ?? 0) < epoch
      const count = isReplaying ? 1 : status.configuration.incoming.length
      const hasMajority = 2 * count > wanted
      if (hasMajority) endMs = Math.min(endMs, 2 * performance.now() - startMs + stragglerMs)
      const connected = holders.filter(
        ({ replica }) => replica === members.self || isConnected(replica),
      )
      const isComplete = hasMajority && count >= Math.min(wanted, connected.length)
      if (!isComplete && performance.now() < endMs) {
        await pause(lookMs)
        continue
      }
      if (hasMajority) return
      const message = `${name} was rolled back, but only ${count} of its ${wanted} voters have the new history. Do not repeat the rollback; clustor repair --wait follows the others`
      throw new ClustorError('ERR_TIMEOUT', message, {
        outcome: 'unknown',
        fields: { partition: name },
      })
    }
    const message = `${name} was rolled back, but its node closed before the others had the new history`
    throw new ClustorError('ERR_CLOSED', message, {
      outcome: 'unknown',
      fields: { partition: name },
    })
  }

  /** Changes nothing, and works on any node. */
  async preview(plan: RollbackPlan, request: RollbackRequest): Promise<RollbackPreview> {
    const source = this.#sourceOf(plan, request)
    const round = await this.#askPositions(plan, source)
    const found = await this.#find(source, round).catch(asRefusal)
    const { epoch, namedEpoch } = currentOf(plan, round)
    return {
      ...previewOf(found, lastIndexOf(found, round)),
      ...(this.#isEnough(plan, epoch, round) && { endsEpoch: namedEpoch }),
    }
  }

  async #runOnce(
    plan: RollbackPlan,
    request: RollbackRequest,
    claim: RollbackClaim,
  ): Promise<RolledBack> {
    const source = this.#sourceOf(plan, request)
    const before = await this.#askPositions(plan, source)
    const current = currentOf(plan, before)
    const earlier = await claim.earlierResult(current)
    if (earlier !== undefined) return earlier
    if (!this.#isEnough(plan, current.epoch, before)) {
      throw (claim.hasOtherAttempt ? undecided : unreachable)(plan.name, before)
    }
    await claim.assertMayEnd(current)
    const found = await this.#find(source, before)
    try {
      const result = await this.#rollBack(plan, { source, found, claim, epoch: current.epoch })
      await claim.noteResult(result)
      return result
    } catch (error) {
      if (!(error instanceof ClustorError) || error.code !== 'ERR_MEMBERSHIP_REFUSED') throw error
      // Another attempt of the same request may have overtaken this one.
      const after = await this.#askHolders(plan, { call: 'epoch' })
      const result = await claim.earlierResult(currentOf(plan, after))
      if (result === undefined) throw error
      return result
    }
  }

  async #find(source: RestoreSource, { positions }: Round): Promise<FoundBackup> {
    const cuts = [...positions.values()].flatMap(({ cut }) => cut ?? [])
    // A deposed leader may have answered too.
    const [leader] = cuts.sort((a, b) => b.epoch - a.epoch || b.index - a.index)
    const directory = path.join(this.#ports.config.dataDir, source.partition)
    const found = await checkCoverage(await findRollback(source), source, { leader, directory })
    return withWholeGroups(found, source)
  }

  /** On the leader, uploads the log and finds the last entry of a time. @returns null elsewhere, or if that fails. */
  async #cutAt({ spec, running }: SupervisedPartition, atMs: number): Promise<LeaderCut | null> {
    if (running === undefined) return null
    const { replica } = running
    const electionEndsMs = performance.now() + electionMs
    while (
      !replica.isStopped &&
      replica.status().leader === null &&
      performance.now() < electionEndsMs
    )
      await pause(lookMs)
    if (replica.status().role !== 'leader') return null
    const find = async (): Promise<LeaderCut> => {
      await replica.snapshots.backUpLog()
      const { backup, plan } = await findRollback(
        this.#sourceOf(spec, { partition: spec.name, atMs }),
      )
      return { node: this.#ports.config.nodeId, epoch: backup.line.epoch, index: plan.index }
    }
    return unlessAborted(find(), AbortSignal.timeout(uploadTimeoutMs)).catch(() => null)
  }

  async #rollBack(
    plan: RollbackPlan,
    { source, found, claim, epoch }: Attempt,
  ): Promise<RolledBack> {
    const { config, members, machines, signal } = this.#ports
    const { cluster, partition, keys } = source
    // Staging adds the damaged snapshots that it has passed over.
    let { warnings } = found
    const resultOf = (lastIndex: number, newEpoch: number): RolledBack => ({
      ...previewOf({ ...found, warnings }, lastIndex),
      endsEpoch: epoch,
      node: config.nodeId,
      epoch: newEpoch,
    })
    const { old, forced } = await beginHistory({
      dataDir: config.dataDir,
      partition,
      keys,
      stage: async (directory, ledgerCodec) => {
        const staged = await restoreTo(
          source,
          directory,
          { cluster, partition, replica: members.self },
          { found, ledgerCodec, unsafeFileSystem: config.options.unsafeFileSystem },
        )
        warnings = staged.warnings
      },
      check: async (staged) => {
        // A program's own factory may not expect a second machine beside the running one.
        const code = codeOf(machines?.[plan.machine])
        if (code !== undefined) await assertRunnable(staged, code, { keys, signal })
      },
      end: async () => {
        await claim.noteLeaving(epoch)
        const left = await this.#askHolders(plan, { call: 'leave-epoch', epoch })
        if (!this.#isEnough(plan, epoch, left)) throw interrupted(partition, left)
        return { epoch, lastIndex: lastIndexOf(found, left) }
      },
      whileClosed: async (exchange, begun) => {
        await claim.noteBeginning(resultOf(begun.old.lastIndex, begun.forced.epoch))
        const replica = this.#replica(plan)
        if (this.#positionOf(replica).epoch !== epoch + 1) throw overtaken(partition)
        replica.restart(exchange)
        await replica.opened()
      },
    })
    return resultOf(old.lastIndex, forced.epoch)
  }

  #sourceOf(
    { name: partition, created }: Creation,
    { index, atMs, retainLogMs }: RollbackRequest,
  ): RestoreSource {
    const { config, host, signal } = this.#ports
    const { cluster, nodeId, backupTo: from } = config
    if (from === null) throw noBackup(nodeId)
    return { from, cluster, partition, created, index, atMs, retainLogMs, keys: host.keys, signal }
  }

  #askPositions(plan: RollbackPlan, { index, atMs }: RestoreSource): Promise<Round> {
    const isByTime = plan.asksLeader && index === undefined
    return this.#askHolders(plan, { call: 'epoch', ...(isByTime && { atMs }) })
  }

  async #askHolders({ name, created, holders }: RollbackPlan, call: ControlMap): Promise<Round> {
    const positions = new Map<ReplicaId, Position>()
    const failures: string[] = []
    const request = { ...call, partition: name, created }
    const asked = holders.map(async ({ node, replica }) => {
      try {
        // Another node of this cluster made it.
        const answer: unknown = await this.#ports.callReplica(replica, request, askTimeoutMs)
        positions.set(replica, answer as Position)
      } catch (error) {
        failures.push(`${node}: ${messageOf(error)}`)
      }
    })
    await Promise.all(asked)
    return { positions, failures: failures.sort() }
  }

  /** The holders that did not answer must be unable to commit anything. If nobody knows who votes in the latest epoch, any of them
   *  may be its only voter: the coordinator of an interrupted rollback. */
  #isEnough({ voterCount }: RollbackPlan, latest: number, { positions, failures }: Round): boolean {
    const voterSets = [...positions.values()]
      .filter(({ epoch }) => epoch === latest)
      .flatMap((position) => position.voterSets)
    return (
      positions.has(this.#ports.members.self) &&
      (voterSets.length === 0 ? failures.length === 0 : 2 * failures.length < voterCount) &&
      voterSets.every((ids) => 2 * ids.filter((id) => positions.has(id)).length > ids.length)
    )
  }

  /** Promises never to run in that epoch again. A replica does so only once, so of two rollbacks at most one gets a majority. */
  async #leave(replica: SupervisedPartition, epoch: number): Promise<Position> {
    const { host, config } = this.#ports
    const [{ name, created }, position] = [replica.spec, this.#positionOf(replica)]
    if (position.epoch > epoch) throw overtaken(name)
    const { running } = replica
    if (!replica.leaveEpoch(epoch + 1)) {
      const message = `this node cannot replace ${name} alone, because it has the option rejoinWhenStale`
      throw new ClustorError('ERR_MEMBERSHIP_REFUSED', message, { fields: { partition: name } })
    }
    await Promise.all([host.logs.noteEpoch(name, created, epoch + 1), replica.closed])
    const end =
      running?.replica.status() ??
      (await inspectSurvivor(path.join(config.dataDir, name), { keys: host.keys }).catch(
        () => null,
      ))
    return { ...position, lastIndex: end?.lastIndex ?? 0 }
  }

  #positionOf({ spec: { name, created }, running }: SupervisedPartition): Position {
    const { epoch = firstEpoch, epochMin = 0 } = this.#ports.host.logs.get(name, created) ?? {}
    const status = running?.replica.status()
    const isCurrent = status?.abstains === false && status.lastIndex > 0
    const halves = isCurrent ? [status.configuration.incoming, status.configuration.outgoing] : []
    return {
      epoch: Math.max(epoch, epochMin, running?.register.epoch ?? 0),
      lastIndex: status?.lastIndex ?? 0,
      voterSets: halves.filter((ids) => ids.length > 0),
    }
  }

  /** A replica also reopens by itself, for example to rebuild a state that the deployed code disputes. */
  async #whileOpening(name: string): Promise<void> {
    const { host, signal } = this.#ports
    const endMs = performance.now() + openingMs
    const isOpening = (): boolean => host.supervisor.getAwake(name)?.state.kind === 'opening'
    while (isOpening() && !signal.aborted && performance.now() < endMs) await pause(lookMs)
  }

  /** One that is being opened does not know its epoch yet. */
  #replica({ name, created }: Creation): SupervisedPartition {
    const replica = this.#ports.host.supervisor.getAwake(name)
    if (replica?.spec.created === created && replica.state.kind !== 'opening') return replica
    const message = `${this.#ports.config.nodeId} has not opened ${name} yet`
    throw new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition: name } })
  }
}

const lastIndexOf = ({ lastIndexOfBackup }: FoundBackup, { positions }: Round): number =>
  Math.max(lastIndexOfBackup, ...[...positions.values()].map(({ lastIndex }) => lastIndex))

function currentOf({ created }: Creation, round: Round): CurrentHistory {
  const positions = [...round.positions.values()]
  const epoch = Math.max(0, ...positions.map((position) => position.epoch))
  const isRunning = positions.some((each) => each.epoch === epoch && each.voterSets.length > 0)
  const hasMajority = ({ epoch: own, voterSets }: Position): boolean =>
    voterSets.some(
      (ids) => 2 * ids.filter((id) => round.positions.get(id)?.epoch === own).length > ids.length,
    )
  // A node with an unfinished offline rollback reports its new epoch, but does not answer while it retries.
  const serving = isRunning ? undefined : positions.find(hasMajority)
  return { created, epoch, namedEpoch: serving?.epoch ?? epoch, isRunning }
}

/** A client takes a fault for that of the node, and would repeat the rollback on the others until its deadline. */
function asRefusal(cause: unknown): never {
  if (!(cause instanceof ClustorError) || cause.effect !== 'fault') throw cause
  const { code, message, outcome, fields } = cause
  throw new ClustorError(code, message, { cause, outcome, fields: { ...fields, lasting: true } })
}

const noBackup = (node: string): ClustorError =>
  new ClustorError(
    'ERR_INVALID_ARGUMENT',
    `${node} has no backupTo. Set it, or stop the nodes and use clustor backup restore --as replace`,
  )

const overtaken = (partition: string): ClustorError =>
  new ClustorError(
    'ERR_MEMBERSHIP_REFUSED',
    `another rollback or a recovery of ${partition} has begun meanwhile`,
    { fields: { partition } },
  )

const unreachable = (partition: string, { failures }: Round): ClustorError =>
  new ClustorError(
    'ERR_MEMBERSHIP_REFUSED',
    `${partition} was not rolled back, because too few of its nodes answer (${failures.join('; ')}). Start them; if they are permanently lost, use clustor backup restore --as replace`,
    { fields: { partition } },
  )

const undecided = (partition: string, { failures }: Round): ClustorError =>
  new ClustorError(
    'ERR_MEMBERSHIP_REFUSED',
    `an earlier attempt of this rollback of ${partition} may still complete, and too few of its nodes answer (${failures.join('; ')}). Start them, and repeat the rollback if the partition does not serve the restored data`,
    { outcome: 'unknown', fields: { partition } },
  )

const interrupted = (partition: string, { failures }: Round): ClustorError =>
  new ClustorError(
    'ERR_MEMBERSHIP_REFUSED',
    `the rollback of ${partition} is incomplete (${failures.join('; ')}). Some of its replicas have stopped, and wait until you repeat the rollback`,
    { outcome: 'unknown', fields: { partition } },
  )
