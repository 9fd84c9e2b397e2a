import { backoffMs } from '../../base/backoff.js'
import { noReplica } from '../../base/ids.js'
import type { ReplicaId, Term } from '../../base/ids.js'
import type { Core } from '../../raft/core.js'
import type { Message } from '../../raft/messages.js'
import { deadlineTicks } from '../settings.js'
import type { ReplicaSettings } from '../settings.js'
import type { ReplacedLeader, ReplacementCause } from '../status/partition-status.js'
import { DiskLag } from './disk-lag.js'
import type { MessageSender } from './message-sender.js'
import type { ReadyExecutor } from './ready-executor.js'
import { decideReplacement, silenceMs } from './replacement-decision.js'
import type { Fitness, Limits, Replacement } from './replacement-decision.js'
import type { Surroundings, Symptoms } from './replacement-decision.js'

/** What a node knows of the way from clients to itself and to the others. */
export interface ClientAccess {
  /** Since when no new client can connect to this node; null while one can. */
  outageSinceMs(): number | null
  fitnessOf(replica: ReplicaId): Fitness
  /** See Surroundings. */
  isLinked(from: ReplicaId, to: ReplicaId): boolean
}

export interface ReplacementParts {
  readonly core: Core
  readonly executor: Pick<ReadyExecutor, 'durableIndex' | 'lastingRefusal'>
  readonly sender: Pick<MessageSender, 'waitsForDisk' | 'cannotRead'>
  readonly settings: Limits & Pick<ReplicaSettings, 'tickMs' | 'diskLagMsMax'>
  /** See ReplicaOptions. */
  readonly hasUnsavedPeers?: (() => boolean) | undefined
  readonly clientAccess?: ClientAccess | undefined
  /** Hands over once the open transactions have finished. */
  planTransfer(to: ReplicaId): void
}

/** What the loop is doing. */
export interface Activity {
  /** The term of the leader that this replica follows; null if it follows none. */
  readonly followedTerm: Term | null
  /** Whether a large write is under way. It would be lost with its leader, who stays as long as it advances. */
  readonly isAppending: boolean
  readonly isTransferring: boolean
}

/** A leader that has stepped down has the longest log, and would win again if it campaigned first. */
const reluctanceMs = 60_000
/** A disk counts as repaired once its replica has led for this long without a late entry. */
const recoveryMs = 600_000

/** Measures the progress of a partition, and carries out what `decideReplacement` says. */
export class LeaderReplacement {
  /** The last replacement that this replica has brought about. */
  last: ReplacedLeader | null = null
  readonly #parts: ReplacementParts
  /** The term that was led or followed at the last check, and the indexes then. */
  #seen = { term: null as Term | null, durableIndex: 0, commitIndex: 0, lastIndex: 0 }
  readonly #sinceMs = { store: Infinity, read: Infinity, record: Infinity, commit: Infinity }
  #nowMs = 0
  #lag: DiskLag | null = null
  /** When messages to each replica were last lost. */
  readonly #lostMs = new Map<ReplicaId, number>()
  /** The replacement that is under way. */
  #attempt: (ReplacedLeader & { readonly atMs: number }) | null = null
  /** Polls, and hand-overs by a leader that can still commit, pause until then. */
  #retryAtMs = 0
  #silentUntilMs = 0
  #silenceCount = 0
  /** For how many more checks a follower ignores its leader. A slow event loop stretches them as it does the election timeout. */
  #ignoreCount = 0
  /** The faults for which this replica has handed over. If it is chosen again during one of them, it stays: else the leadership would circle. */
  readonly #yielded = { outageSinceMs: null as number | null, isSlow: false }
  /** Whether it leads because its predecessor handed over, and whether the present leader is doing so. */
  #isChosen = false
  #isAsked = false

  constructor(parts: ReplacementParts) {
    this.#parts = parts
  }

  /** Whether the leader sends nothing, so that a majority can elect a successor. A minority fails at its pre-vote. */
  get isSilent(): boolean {
    return this.#silentUntilMs > 0 && this.#seen.term === this.#parts.core.leadingTerm
  }

  /** Whether a leader has to be checked although nothing happens in its partition. */
  get isUncallable(): boolean {
    const sinceMs = this.#parts.clientAccess?.outageSinceMs() ?? null
    return sinceMs !== null && !(this.#isChosen && sinceMs === this.#yielded.outageSinceMs)
  }

  /** Whether it would keep a leadership that it has given up for a fault, which lasts or may last. */
  get hasYielded(): boolean {
    const sinceMs = this.#parts.clientAccess?.outageSinceMs() ?? null
    return this.#yielded.isSlow || (sinceMs !== null && sinceMs === this.#yielded.outageSinceMs)
  }

  /** Messages to a replica were lost, as each heartbeat to one that is down is. */
  noteLost(replica: ReplicaId): void {
    this.#lostMs.set(replica, this.#nowMs)
  }

  /** A leader is known. @returns why this replica has replaced the one before. */
  noteLeader(term: Term): ReplacementCause | null {
    const attempt = this.#attempt
    this.#isChosen = this.#isAsked
    this.#isAsked = false
    if (attempt === null || term <= attempt.term) return null
    const { cause } = attempt
    this.#attempt = null
    // A poll alone replaces nobody.
    if (cause === 'no-commits' && this.#ignoreCount === 0) return null
    this.#ignoreCount = 0
    this.last = { term: attempt.term, cause }
    if (cause === 'disk-slow') this.#yielded.isSlow = true
    if (cause === 'uncallable')
      this.#yielded.outageSinceMs = this.#parts.clientAccess?.outageSinceMs() ?? null
    return cause
  }

  /** Notes a hand-over, and an answer to a poll. @returns whether the core is to get the message. */
  admits(message: Message): boolean {
    const { kind, term } = message
    if (kind === 'timeout-now') this.#isAsked = true
    if (this.#attempt?.cause !== 'no-commits') return true
    const polledTerm = this.#attempt.term
    if (kind === 'pre-vote-response' && !message.rejected && term === polledTerm + 1)
      this.#ignoreLeader()
    if (this.#ignoreCount === 0 || term !== polledTerm) return true
    return kind !== 'heartbeat' && kind !== 'append-entries' && kind !== 'install-snapshot'
  }

  /** To be called every `deadlineTicks`. */
  check(nowMs: number, activity: Activity): void {
    this.#nowMs = nowMs
    if (this.#ignoreCount > 0) this.#ignoreCount -= 1
    const symptoms = this.#measure(activity)
    const { term } = this.#seen
    if (term === null) return
    if (this.#silentUntilMs > 0 && nowMs < this.#silentUntilMs) return
    if (this.#silentUntilMs > 0) {
      this.#silentUntilMs = 0
      this.#sinceMs.record = nowMs
      return
    }
    const { core, settings } = this.#parts
    const replacement = decideReplacement(symptoms, settings, this.#survey)
    if (replacement !== null) {
      this.#attempt = { term, cause: replacement.cause, atMs: nowMs }
      this.#carryOut(replacement)
    } else if (this.#attempt !== null && this.#ignoreCount === 0 && !activity.isTransferring) {
      const isOver = nowMs - this.#attempt.atMs > silenceMs(settings)
      if (isOver && core.status().transferee === noReplica) this.#attempt = null
    }
  }

  #measure({ followedTerm, isAppending, isTransferring }: Activity): Symptoms {
    const { core, executor, sender, hasUnsavedPeers } = this.#parts
    const { durableIndex, lastingRefusal } = executor
    const { leadingTerm, commitIndex, lastIndex } = core
    const [leads, term, seen] = [leadingTerm !== null, leadingTerm ?? followedTerm, this.#seen]
    this.#seen = { term, durableIndex, commitIndex, lastIndex }
    if (term !== seen.term) this.#beginTerm(leads)
    const hasStored =
      durableIndex !== seen.durableIndex || (isAppending && lastIndex !== seen.lastIndex)
    const awaitsDisk = leads && lastIndex > durableIndex
    const awaitsCommit = commitIndex === seen.commitIndex && lastIndex > commitIndex
    const isShutOff = awaitsDisk && !hasStored && awaitsCommit && hasUnsavedPeers?.() === true
    if (!isShutOff) this.#silentUntilMs = this.#silenceCount = 0
    // The wait for the next entry begins with the check that finds the last one stored.
    if (hasStored) this.#sinceMs.store = Infinity
    const mayYield = leads && !isAppending && !isTransferring && this.#nowMs >= this.#retryAtMs
    const lostMs = this.#measureLag()
    const code = leads ? lastingRefusal?.code : undefined
    return {
      refusal: code ? (code === 'ERR_TOO_MANY_FILES' ? 'no-descriptors' : 'disk-full') : null,
      storeWaitMs: this.#waitMs('store', awaitsDisk),
      readWaitMs: this.#waitMs('read', awaitsCommit && sender.cannotRead),
      recordWaitMs: this.#waitMs('record', isShutOff),
      lostMs: mayYield ? lostMs : 0,
      isUncallable: mayYield && this.isUncallable,
      commitWaitMs: this.#waitMs('commit', !leads && awaitsCommit && durableIndex > commitIndex),
    }
  }

  #beginTerm(leads: boolean): void {
    const { diskLagMsMax } = this.#parts.settings
    for (const wait of ['store', 'read', 'record', 'commit'] as const)
      this.#sinceMs[wait] = Infinity
    this.#retryAtMs = this.#silentUntilMs = this.#silenceCount = 0
    this.#lag = leads && diskLagMsMax > 0 ? new DiskLag(diskLagMsMax, this.#nowMs) : null
  }

  #waitMs(wait: 'store' | 'read' | 'record' | 'commit', holds: boolean): number {
    this.#sinceMs[wait] = holds ? Math.min(this.#sinceMs[wait], this.#nowMs) : Infinity
    return holds ? this.#nowMs - this.#sinceMs[wait] : 0
  }

  #measureLag(): number {
    if (this.#lag === null) return 0
    this.#lag.sample(this.#nowMs, this.#seen)
    if (this.#nowMs - this.#lag.lateAtMs >= recoveryMs) this.#yielded.isSlow = false
    return this.#isChosen && this.#yielded.isSlow ? 0 : this.#lag.lostMs
  }

  readonly #survey = (): Surroundings => {
    const { core, executor, sender, settings, clientAccess } = this.#parts
    return {
      status: core.status(),
      durableIndex: executor.durableIndex,
      sendsWaitForDisk: sender.waitsForDisk,
      isReached: (replica) =>
        this.#nowMs - (this.#lostMs.get(replica) ?? -Infinity) >
        settings.electionTimeoutMsMax + deadlineTicks * settings.tickMs,
      fitnessOf: (replica) => clientAccess?.fitnessOf(replica) ?? 'unknown',
      isLinked: (from, to) => clientAccess?.isLinked(from, to) ?? false,
    }
  }

  #carryOut(replacement: Replacement): void {
    const { core, settings } = this.#parts
    const [nowMs, msMin] = [this.#nowMs, silenceMs(settings)]
    switch (replacement.action) {
      case 'hand-over':
        if (core.transferLeadership(replacement.to).kind === 'started')
          this.#retryAtMs = nowMs + msMin
        return
      case 'planned-hand-over':
        this.#retryAtMs = nowMs + settings.syncStallMs
        this.#parts.planTransfer(replacement.to)
        return
      case 'step-down':
        core.deferCampaigns(Math.ceil(reluctanceMs / settings.tickMs))
        core.surrenderLeadership()
        return
      case 'fall-silent': {
        // Each further silence doubles, because the followers may be slow.
        const msMax = Math.max(msMin, settings.syncStallMs)
        this.#silentUntilMs = nowMs + backoffMs({ msMin, msMax }, this.#silenceCount++)
        return
      }
      case 'poll-voters':
        if (nowMs < this.#retryAtMs) return
        this.#retryAtMs = nowMs + settings.electionTimeoutMsMax
        core.pollVoters()
    }
  }

  /** A voter without a leader has granted a pre-vote, so the leader's quorum is a majority with that voter in the leader's place. The
   *  follower acts as if the network had lost the leader's messages, and an ordinary election follows. */
  #ignoreLeader(): void {
    const { core, settings } = this.#parts
    const isPolling = this.#attempt?.atMs === this.#nowMs
    if (!isPolling || core.commitIndex !== this.#seen.commitIndex) return
    this.#ignoreCount = Math.ceil(silenceMs(settings) / (deadlineTicks * settings.tickMs))
    // The leader's connection is open, so the core would be patient with it.
    core.forgetLeader()
  }
}
