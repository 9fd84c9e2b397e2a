import { createHash } from 'node:crypto'

import type { CommittedEntry } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { encodeFailure } from '../codec/replies.js'
import { checkOf, timeOf } from '../entries/entries.js'
import { describeDispute, isAnswering, statusAfter } from '../metadata/dispute-status.js'
import { isDatabase, versionFor } from '../metadata/machine-code.js'
import type { MachineCode } from '../metadata/machine-code.js'
import { contradictsLog, undecidedCauses } from '../metadata/verdict.js'
import type { OpenDispute, StateReport, UndecidedCause, Verdict } from '../metadata/verdict.js'
import type { MachineState } from './machine-state.js'

const suspectsMax = 10

/** Checks one replica's results against those in the log, and applies the verdicts on its state. */
export class ResultChecks {
  /** The last entry that a replay might not get past, so that a snapshot must cover it; 0 for none. */
  unrepeatableIndex = 0
  /** Set on the leader while it compares the replicas, if a voter contradicts the log. */
  isAwaitingVerdict = false
  /** Why the last comparison that this replica has heard of had no verdict; null if it had or needed none. */
  undecidedCause: UndecidedCause | null = null
  /** When this process last replayed a write that another SQLite ran, by `performance.now()`. */
  foreignReplayMs = -Infinity
  readonly #code: MachineCode
  readonly #state: MachineState
  readonly #openedMs = Date.now()
  /** By command, the count of results before its last run. */
  readonly #lastRuns = new Map<string, number>()
  /** The count of the newest check that was applied. */
  #checkedCount = 0

  constructor(code: MachineCode, state: MachineState) {
    this.#code = code
    this.#state = state
  }

  /** Whether this replica records its results in the entries that it proposes. */
  get isRecording(): boolean {
    const { activation } = this.#state.metadata
    return (
      activation.storage !== undefined &&
      !isDatabase(activation) &&
      this.#code.checksResults &&
      !this.isDisputed
    )
  }

  /** Whether commands have run whose results no entry has recorded. */
  get hasUnrecordedResults(): boolean {
    return this.isRecording && this.#checkedCount !== this.#state.metadata.results.count
  }

  get isDisputed(): boolean {
    return this.#code.checksResults && !isAnswering(this.#state.metadata.dispute)
  }

  get isOutvoted(): boolean {
    return this.isDisputed && this.#state.metadata.dispute.outcome === 'outvoted'
  }

  /** Whether this state contradicts the log, and no verdict has dealt with that. */
  get needsVerdict(): boolean {
    return this.isDisputed && !this.isOutvoted && contradictsLog(this.#state.metadata.dispute)
  }

  /** Whether the partition is a database whose replicas disagree, so that the state that answers may yet be outvoted. */
  get hasOpenDispute(): boolean {
    const { dispute, activation } = this.#state.metadata
    return dispute.openCause !== undefined || (this.isAwaitingVerdict && isDatabase(activation))
  }

  /** Why a replay of the whole log may have made another state than the first run; null if it has made the same. */
  get doubtAboutReplay(): string | null {
    const { metadata, file } = this.#state
    if (this.isDisputed) return describeDispute(metadata.dispute)
    // Each write of pages has the checksum of the whole database.
    if (metadata.database.logsPages) return null
    if (!this.#code.checksResults) return 'its results are not checked'
    if (metadata.dispute.foreign !== undefined) return 'another SQLite has run its statements'
    if (file?.hasUserFunctions !== true) return null
    return "its statements may call the program's SQL functions, whose results may have changed"
  }

  /** @throws ERR_UNAVAILABLE while a write might be lost with the state that has answered it. */
  assertNoOpenDispute(): void {
    if (!this.hasOpenDispute) return
    const { openCause } = this.#state.metadata.dispute
    const cause = openCause === undefined ? 'they are being compared' : undecidedCauses[openCause]
    const message = `the database accepts no writes while its replicas disagree: ${cause}; clustor why shows the remedy`
    throw new ClustorError('ERR_UNAVAILABLE', message)
  }

  /** Null for a replica that takes no part in verdicts. */
  report(): StateReport | null {
    const { stateId, metadata } = this.#state
    if (!metadata.rules.hasVerdicts || !this.#code.checksResults) return null
    // A replica whose pages differ from the log is damaged, and needs no verdict.
    if (metadata.database.logsPages) return null
    const { origin, conflict, foreign } = metadata.dispute
    const code = conflict?.code ?? this.#sourceHash()
    const { isOutvoted, isDisputed } = this
    const namesEngines = metadata.rules.recordsDisputes && isDatabase(metadata.activation)
    return {
      stateId,
      origin,
      code,
      conflict,
      isOutvoted,
      isAnswering: !isDisputed,
      ...(this.#state.isOnDisk && { engine: this.#state.disk.engine }),
      ...(namesEngines && { foreignCount: foreign?.count ?? 0 }),
    }
  }

  refusal(code: 'ERR_UNAVAILABLE' | 'ERR_SNAPSHOT_UNAVAILABLE'): ClustorError {
    const cause = describeDispute(this.#state.metadata.dispute)
    const message = `this replica is not answering, because ${cause}; clustor why shows the remedy`
    return new ClustorError(code, message)
  }

  /** Returns a command's reply, or an error if this replica's results cannot be trusted. */
  unlessDisputed(reply: Uint8Array): Uint8Array {
    if (!this.isDisputed) return reply
    const message =
      'the command was applied, but its result is withheld, because the state of this replica was disputed'
    return encodeFailure('ERR_RESULT_GONE', message)
  }

  /** `checkResults: false` also accepts a conflict that an earlier run has stored with the state. */
  noteLoaded(index: number): void {
    const { metadata } = this.#state
    if (this.#code.checksResults || metadata.dispute.conflict === null) return
    metadata.dispute = { ...metadata.dispute, conflict: null }
    this.unrepeatableIndex = index + 1
  }

  noteRun(command: string): void {
    this.#lastRuns.set(command, this.#state.metadata.results.count)
  }

  /** Counts a database's entry whose writes were run by another SQLite than this replica's. */
  noteReplay(index: number): void {
    const ranOn = this.#state.metadata.database.engine
    if (ranOn !== undefined) this.#noteEngine(ranOn, index)
  }

  noteNewVersion(): void {
    this.#checkedCount = this.#state.metadata.results.count
  }

  /** Compares this replica's results with those that an entry records. @throws if they differ, without the rule `hasVerdicts`. */
  check(entry: CommittedEntry): void {
    const check = checkOf(entry.payload)
    if (check === null) return
    const matchedCount = this.#checkedCount
    this.#checkedCount = check.count
    const { dispute, results } = this.#state.metadata
    if (dispute.conflict !== null || !results.contradicts(check)) return
    const suspects = [...this.#lastRuns].filter(([, count]) => count >= matchedCount)
    this.noteConflict(
      entry,
      suspects.slice(0, suspectsMax).map(([name]) => name),
    )
  }

  noteConflict({ index, payload }: CommittedEntry, commands: readonly string[]): void {
    const { metadata } = this.#state
    if (!this.#code.checksResults) {
      this.unrepeatableIndex = index
      return
    }
    if (!metadata.rules.hasVerdicts) {
      throw new Error(
        `a command before entry ${index} gave other results on this replica than on the leader that ran it. Either version ${metadata.activation.version} of the state machine was edited, or it is not deterministic; deploy its original code again, and make the change in a new version`,
      )
    }
    if (contradictsLog(metadata.dispute)) return
    const isEarlier = timeOf(payload) < this.#openedMs
    // No edit changes how a database replays its log.
    const age =
      isEarlier && isDatabase(metadata.activation)
        ? ({ isReplayed: false, predatesStart: true } as const)
        : { isReplayed: isEarlier }
    const conflict = { index, commands, code: this.#sourceHash(), ...age }
    metadata.dispute = { ...metadata.dispute, conflict }
  }

  applyVerdict(verdict: Verdict | OpenDispute, verdictIndex: number): void {
    const { metadata, stateId } = this.#state
    // Another leader has decided since this poll was taken.
    if (metadata.dispute.verdictIndex > verdict.index) return
    if (verdict.rule === 'undecided') {
      metadata.dispute = { ...metadata.dispute, openCause: verdict.cause }
      return
    }
    if (
      verdict.engine !== undefined &&
      verdict.outvoted.includes(stateId) &&
      metadata.dispute.foreign === undefined
    ) {
      this.#noteEngine(verdict.engine, verdict.index)
    }
    metadata.dispute = statusAfter(metadata.dispute, verdict, { stateId, verdictIndex })
    if (verdict.rule === 'agreement') return
    // Entries that an outvoted leader has stamped may still follow.
    metadata.results.skipEarlierChecks()
    this.unrepeatableIndex = verdictIndex
  }

  #noteEngine(ranOn: string, index: number): void {
    const { metadata, disk } = this.#state
    if (ranOn === disk.engine) return
    this.foreignReplayMs = performance.now()
    const count = (metadata.dispute.foreign?.count ?? 0) + 1
    metadata.dispute = {
      ...metadata.dispute,
      foreign: { count, index, ranOn, replayedOn: disk.engine },
    }
  }

  #sourceHash(): string {
    const { activation, migrations } = this.#state.metadata
    const sources = versionFor(this.#code, activation)?.sources
    // Replicas that could not run a migration of a database must not outvote the writes that depend on it.
    const texts = [
      ...activation.commands.map((name) => sources?.get(name)),
      ...migrations.records.values(),
    ]
    return createHash('sha256').update(JSON.stringify(texts)).digest('base64url').slice(0, 16)
  }
}
