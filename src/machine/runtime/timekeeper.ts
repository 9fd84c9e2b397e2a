import { ClustorError, messageOf } from '../../base/errors.js'
import { decodeReply } from '../codec/replies.js'
import { encodeEngineEntry } from '../entries/entries.js'
import type { TimerId } from '../metadata/timers.js'
import type { TypedMachine } from './typed-machine.js'

/** What a timekeeper needs from its replica. */
export interface TimekeeperHost {
  readonly name: string
  /** The term in which the replica leads; 0 on a follower. */
  readonly leadingTerm: number
  /** Resolves when entries were applied or the role has changed, and rejects once the replica has stopped. */
  nextChange(): Promise<void>
  propose(payload: Uint8Array): Promise<{ readonly result: unknown }>
}

/** At most this many timers are proposed together. */
const firingsMax = 256
/** The wall clock may jump, so a far timer is not left to one long timeout. */
const sleepMsMax = 1_000
/** A command carries the check of those before it. After the last one, a check of its own follows this much later. */
const checkDelayMs = 100
const retryMs = 100
/** A timer whose write has not fitted on the disks waits this long, since each attempt runs its whole command while other writes wait. */
const shortageRetryMs = 30_000

/** Proposes the entries that no caller proposes, while its replica leads: timers that are due, and the check of the last results. */
export class Timekeeper {
  readonly #machine: TypedMachine
  readonly #host: TimekeeperHost
  readonly #onProblem: (error: ClustorError) => void
  /** When the timers whose writes have not fitted are tried again, by their serial numbers. */
  readonly #postponedUntilMs = new Map<number, number>()
  #timeout: NodeJS.Timeout | undefined
  /** The wall-clock time at which the timeout fires; Infinity without one. */
  #wakeMs = Infinity
  #isProposing = false
  #countAtLastWake = -1

  constructor(
    machine: TypedMachine,
    host: TimekeeperHost,
    onProblem: (error: ClustorError) => void,
  ) {
    this.#machine = machine
    this.#host = host
    this.#onProblem = onProblem
  }

  /** Runs until the replica stops. */
  start(): void {
    this.#plan(0)
    this.#host.nextChange().then(
      () => this.start(),
      () => clearTimeout(this.#timeout),
    )
  }

  #plan(delayMsMin: number): void {
    if (this.#isProposing || this.#host.leadingTerm === 0) return
    const { timers, checks } = this.#machine
    const dueInMs = timers.nextDueMs - this.#nowMs()
    if (dueInMs === Infinity && !checks.hasUnrecordedResults) return
    const delayMsMax = checks.hasUnrecordedResults ? checkDelayMs : sleepMsMax
    const delayMs = Math.max(delayMsMin, Math.min(dueInMs, delayMsMax))
    if (Date.now() + delayMs >= this.#wakeMs) return
    clearTimeout(this.#timeout)
    this.#wakeMs = Date.now() + delayMs
    this.#timeout = setTimeout(() => this.#wake(), delayMs).unref()
  }

  #wake(): void {
    this.#wakeMs = Infinity
    if (this.#host.leadingTerm === 0) return
    this.#isProposing = true
    const end = (delayMsMin: number): void => {
      this.#isProposing = false
      this.#plan(delayMsMin)
    }
    // A timer stays until its entry is applied, so a failed proposal is simply repeated, here or by the next leader.
    this.#proposeDue().then(
      (delayMsMin) => end(delayMsMin),
      () => end(retryMs),
    )
  }

  /** @returns the least pause before the next call. */
  async #proposeDue(): Promise<number> {
    const { metadata, timers, checks, database, code } = this.#machine
    // The timer of a database waits until its command is deployed.
    const deployed = database?.isActive === true ? code.newest.commands : undefined
    const nowMs = this.#nowMs()
    const due = this.#withoutPostponed(timers.due(nowMs, firingsMax, deployed))
    const { count } = metadata.results.newest
    const isQuiet = count === this.#countAtLastWake
    this.#countAtLastWake = count
    if (due.length > 0) await Promise.all(due.map((timer) => this.#fire(timer)))
    else if (checks.hasUnrecordedResults && isQuiet) {
      await this.#host.propose(encodeEngineEntry({ kind: 'check' }))
    }
    return due.length === 0 && timers.nextDueMs <= nowMs ? retryMs : 0
  }

  #withoutPostponed(due: readonly TimerId[]): readonly TimerId[] {
    const postponed = this.#postponedUntilMs
    for (const [serial, untilMs] of postponed)
      if (untilMs <= performance.now()) postponed.delete(serial)
    return postponed.size === 0 ? due : due.filter((timer) => !postponed.has(timer.serial))
  }

  #postpone(timer: TimerId, cause: ClustorError): void {
    this.#postponedUntilMs.set(timer.serial, performance.now() + shortageRetryMs)
    const partition = this.#host.name
    const message = `a timer of partition ${partition} calls ${timer.command} again in ${shortageRetryMs / 1000} s, because ${cause.message}`
    const details = { cause, fields: { partition, name: timer.command } }
    this.#onProblem(new ClustorError(cause.code, message, details))
  }

  async #fire(timer: TimerId): Promise<void> {
    const { result } = await this.#host
      .propose(encodeEngineEntry({ kind: 'timer', timer }))
      .catch((error: unknown) => {
        if (error instanceof ClustorError && 'shortage' in error.fields)
          this.#postpone(timer, error)
        throw error
      })
    try {
      decodeReply(result as Uint8Array, timer.command)
    } catch (cause) {
      const partition = this.#host.name
      const message = `a timer of partition ${partition} called ${timer.command}, which failed and is not called again: ${messageOf(cause)}`
      const details = { cause, fields: { partition, name: timer.command } }
      this.#onProblem(new ClustorError('ERR_TIMER_FAILED', message, details))
    }
  }

  /** The partition's time never goes back, so it may be ahead of this node's clock. */
  #nowMs(): number {
    return Math.max(Date.now(), this.#machine.metadata.nowMs)
  }
}
