/** Opens the log of one replica, and carries out what `decide` says about its data. Nothing else opens or replaces a log. */
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { Replica } from '../../replica/replica.js'
import { askLeader, findOtherCopies, requestRelease } from './ask-peers.js'
import { readReplacedLog, replaceLog } from './copies.js'
import { noteOrigin } from './copy-origin.js'
import { decide } from './decide.js'
import type { ReplicaAction, ReplicaEvidence } from './decide.js'
import { circumstancesOf, examineLog } from './evidence.js'
import type { EvidenceSources, OpenLog, ReplicaSpec } from './evidence.js'
import { fencePeers } from './fence-peers.js'
import type { FencePorts } from './fence-peers.js'
import type { Finding } from './findings.js'
import { Repair } from './repairs.js'
import type { ReplacedLog } from './replaced-file.js'
import { discardSleepNote, hasSleepNote } from './sleep-note.js'
import { StateRebuild } from './state-rebuild.js'
import { findingOf } from './stop-causes.js'

/** What an opener needs from its node. */
export interface OpenerPorts extends EvidenceSources, FencePorts {
  /** Ends with the node. */
  readonly signal: AbortSignal
  readonly leaveCluster: (reason: ClustorError) => void
  /** The log of this partition has shown that the whole data directory is an old copy. */
  readonly onOldDirectory: (partition: string) => void
}

/** One attempt to open a replica. Once its signal is aborted, nothing that it reports has an effect. */
export interface Attempt {
  readonly signal: AbortSignal
  /** Starts the machine and the replica, and closes the log if that fails. */
  start(log: OpenLog, replaced: ReplacedLog | null): Promise<void>
  /** The attempt cannot go on before the peers have accepted a rollback, or have released a lost log. */
  onAwaitingPeers(need: 'fence' | 'release'): void
  onPeersAnswered(): void
  /** A peer has refused the open log. */
  onFinding(finding: Finding): void
}

/** How long a refilling replica that nobody talks to waits before it asks for its release again. */
const askAgainMs = 10_000

export class ReplicaOpener {
  readonly rebuild: StateRebuild
  readonly #spec: ReplicaSpec
  readonly #ports: OpenerPorts
  /** The log of the latest start. */
  #log: OpenLog | null = null
  #repair: Repair | null = null
  #isReplacement = false
  /** For the next log that is created. */
  #incarnation: number | undefined
  #asksAgainAtMs = Infinity

  constructor(spec: ReplicaSpec, ports: OpenerPorts) {
    this.#spec = spec
    this.#ports = ports
    this.rebuild = new StateRebuild({
      dataDir: ports.config.dataDir,
      volume: ports.disk.volumes.data,
      partition: spec.name,
      hasPeers: () => ports.members.peers.length > 0,
      onProblem: ports.onProblem,
    })
  }

  /** The latest repair. */
  get repair(): Repair | null {
    return this.#repair
  }

  /** Replaces the log first, if that is lost or damaged. @throws why the replica cannot run. */
  async open(attempt: Attempt): Promise<void> {
    const [spec, { signal }] = [this.#spec, attempt]
    for (let otherCopies: ReplicaEvidence['otherCopies'] = 'unknown'; ;) {
      signal.throwIfAborted()
      const finding = await this.#tryToStart(attempt).catch((error: unknown) => {
        const found = findingOf(error)
        if (found === null) throw error
        return found
      })
      if (finding === null) return
      signal.throwIfAborted()
      const action = this.decide(finding, undefined, otherCopies)
      if (action === 'ask-peers') otherCopies = await findOtherCopies(this.#ports, spec, signal)
      else if (action === 'forget') await this.#ports.logs.noteReleased(spec.name, spec.created, 0)
      else if (action === 'replace') await this.beginRepair(finding)(attempt)
      else {
        if (action === 'leave-cluster') this.leaveCluster(finding)
        throw finding.error
      }
    }
  }

  /** A replica that abstains is being refilled, also if its repair began before the node was started. */
  noteRunning(replica: Replica): void {
    if (replica.status().abstains) {
      this.#repair ??= new Repair(this.#spec.name, null)
      this.#asksAgainAtMs = performance.now() + askAgainMs
    }
    this.#repair?.noteRunning(replica)
  }

  /** @param replica unless the log is closed. */
  decide(
    { log, state, voters }: Pick<Finding, 'log' | 'state' | 'voters'>,
    replica?: Replica,
    otherCopies: ReplicaEvidence['otherCopies'] = 'unknown',
  ): ReplicaAction {
    return decide({
      ...circumstancesOf(this.#ports, this.#spec, replica?.status(), voters),
      log,
      state: state ?? 'intact',
      otherCopies,
      isReplacement: this.#isReplacement,
      isRebuildable:
        state === 'damaged' && this.#log !== null && this.rebuild.seemsPossible(this.#log),
    })
  }

  /** Reports show the repair from now on. @returns the task that sets the closed log aside, once the others no longer count on it. */
  beginRepair(finding: Finding): (attempt: Attempt) => Promise<void> {
    const { config, members, logs, onProblem, onOldDirectory } = this.#ports
    const { name, created } = this.#spec
    const { error, epochMin = 0, incarnationMin } = finding
    const repair = (this.#repair = new Repair(name, finding))
    return async (attempt) => {
      const { signal } = attempt
      signal.throwIfAborted()
      attempt.onAwaitingPeers('release')
      onProblem(aboutPartition(name, 'gets a new copy from the other nodes', error))
      if (epochMin > 0) await logs.noteEpoch(name, created, epochMin)
      const { index, epoch, term } = await this.#release(signal, (why) => repair.noteObstacle(why))
      signal.throwIfAborted()
      attempt.onPeersAnswered()
      await noteOrigin(config.dataDir, name, { clusterId: members.clusterId, created })
      const storesTerm = term > 0 && members.belonging?.gates.includes('release-0-8') === true
      await replaceLog(config.dataDir, name, {
        votesFrom: index,
        ...(storesTerm && { termMin: term }),
      })
      await logs.noteReleased(name, created, epoch)
      repair.noteReleased()
      this.#incarnation = incarnationMin && Math.max(incarnationMin, Date.now())
      if (finding.affectsDirectory === true) onOldDirectory(name)
    }
  }

  /** To be called every few seconds. A change of members that was under way may have made the lost log a member again, and then
   *  nobody talks to the new one. */
  resumeRepair(replica: Replica, signal: AbortSignal): void {
    if (performance.now() < this.#asksAgainAtMs) return
    const { abstains, leader } = replica.status()
    if (abstains && leader !== null) return
    this.#asksAgainAtMs = Infinity
    if (!abstains) return
    this.#release(signal).then(
      () => (this.#asksAgainAtMs = performance.now() + askAgainMs),
      () => undefined,
    )
  }

  /** A rolled-back log may still be the best copy, so the node leaves only when the partition has a leader without it. */
  leaveCluster({ log, error }: Finding): void {
    const { leaveCluster, onProblem, signal } = this.#ports
    if (log !== 'rolled-back') {
      leaveCluster(error)
      return
    }
    onProblem(error)
    askLeader(this.#ports, { call: 'confirm', partition: this.#spec.name }, signal).then(
      () => leaveCluster(error),
      () => undefined,
    )
  }

  /** @returns null if the replica has started. */
  async #tryToStart(attempt: Attempt): Promise<Finding | null> {
    const [ports, spec] = [this.#ports, this.#spec]
    const directory = path.join(ports.config.dataDir, spec.name)
    if (hasSleepNote(directory)) await discardSleepNote(directory)
    const replaced = await readReplacedLog(ports.config.dataDir, spec.name)
    this.#isReplacement = replaced !== null
    await fencePeers(ports, spec, attempt.signal, () => attempt.onAwaitingPeers('fence')).finally(
      () => attempt.onPeersAnswered(),
    )
    const found = await examineLog(ports, spec, {
      mayCreate: this.decide({ log: 'absent' }) === 'create',
      incarnation: this.#incarnation,
      isReplacement: this.#isReplacement,
      // Not within the transport's call, which may come from the replica's own loop.
      onRefused: (error) =>
        queueMicrotask(() => {
          const finding = findingOf(error)
          if (finding !== null) attempt.onFinding(finding)
        }),
    })
    if ('error' in found) return found
    this.#log = found
    await attempt.start(found, replaced)
    return null
  }

  #release(signal: AbortSignal, onWait?: (why: string) => void): ReturnType<typeof requestRelease> {
    const { name, created } = this.#spec
    const epochMin = this.#ports.logs.get(name, created)?.epochMin ?? 0
    return requestRelease(this.#ports, { name, created, epochMin }, signal, onWait)
  }
}

/** The same error, as a sentence about its partition. */
export const aboutPartition = (
  partition: string,
  what: string,
  cause: ClustorError,
): ClustorError =>
  new ClustorError(cause.code, `partition ${partition} ${what}: ${cause.message}`, {
    cause,
    fields: { ...cause.fields, partition },
  })
