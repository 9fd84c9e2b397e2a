import {
  previewsOf,
  tellNotices,
  tooLarge,
  tooManyCalls,
  waitsForNothing,
} from '../agents/calls.js'
import type { CallPorts } from '../agents/calls.js'
import { weightOf } from '../base/json.js'
import { intlVersion } from '../sandbox/intl.js'
import { callsMax, errorCharactersMax, thrownNameOf } from '../sandbox/protocol.js'
import type { Call, Ended, Ran } from '../sandbox/protocol.js'
import { invocationId } from '../state/invocations.js'
import { answerBytesMax, indexOf, journalBytesMax } from '../state/journal.js'
import type { DivergenceEntry } from '../state/journal.js'
import { cancelledReason } from '../state/results.js'
import { Cursor } from './cursor.js'
import type { Given } from './cursor.js'
import { StepRunner } from './step-runner.js'
import type { DurableTurn, RunnerPorts, Stop } from './step-runner.js'

export type RunPorts = CallPorts & RunnerPorts

/** How a run ended. A final failure is not tried again, because the same journal would lead to it again. */
export type RunResult = (Ended & { readonly isFinal?: true }) | Exclude<Stop, 'cancelled'>

/** What a turn may still use after its `LimitError`. The last answer before it may have 8 MiB. */
const compensationReserve = { calls: callsMax, bytes: 12 * 1024 * 1024 }
/** Each call that gets a `LimitError` is recorded, so a turn that starts more at once ends without one. */
const batchCallsMax = 5_000
const noReserve = { calls: 0, bytes: 0 }

/** One run of a turn of format 3, from its first call until it ends or parks. */
export class InvocationRun {
  readonly #turn: DurableTurn
  readonly #ports: RunPorts
  readonly #cursor: Cursor
  readonly #steps: StepRunner
  /** Whether the latest answer was the end of a sleep. */
  #hasJustSlept = false

  constructor(turn: DurableTurn, ports: RunPorts) {
    this.#turn = turn
    this.#ports = ports
    this.#cursor = new Cursor(turn.log.start.at, () => turn.log.journal(), turn.log.start)
    const previews = previewsOf(ports, turn.address, turn.message, () => Date.now())
    this.#steps = new StepRunner(turn, ports, previews)
  }

  wake(): void {
    this.#steps.wake()
  }

  /** @param first what the sandbox did with the message. */
  async serve(first: Ran): Promise<RunResult> {
    const begun = performance.now() - first.tookMs
    const result = await this.#converse(first)
    const kind = typeof result === 'string' ? result : result.kind
    await this.#steps.finish(this.#cursor, {
      unwanted: this.#unwantedAfter(kind),
      tryTimer: (timer) => this.#tryTimer(timer),
    })
    if (kind !== 'done') this.#ports.pool.drop(this.#turn.address)
    return typeof result === 'string' ? result : { ...result, tookMs: performance.now() - begun }
  }

  /** A script is done only when it wants none of its calls, and one that fails on a timeout must not wait for what timed out. */
  #unwantedAfter(kind: Ended['kind'] | Stop): number[] {
    if (kind !== 'done' && kind !== 'failed') return []
    const { open, outraced, siblings } = this.#cursor
    const isCancelled = this.#turn.log.read()?.cancelledAt !== undefined
    if (kind === 'done' || this.#hasJustSlept || isCancelled) return [...open.keys()]
    // The asker may have compensated, so an asked agent that has opted in is cancelled.
    return [...outraced, ...siblings].filter((step) => open.get(step)?.op !== 'fetch')
  }

  /** The run is over and its sandbox will be dropped, so nothing else that the timer causes has an effect. */
  async #tryTimer({ id }: Call): Promise<readonly number[]> {
    const timer = { id, answer: '{"value":null}', timing: { at: Date.now() } }
    const aborted: number[] = []
    // An answer that has been recorded since may clear the timer.
    for (let given: Given | undefined; given !== timer;) {
      given = this.#cursor.next() ?? timer
      const ran = await this.#answer(given)
      if (ran?.kind === 'done') return [...this.#cursor.open.values()].map((call) => call.id)
      if (ran?.kind === 'waiting') aborted.push(...(ran.aborted ?? []))
    }
    return aborted
  }

  #answer({ id, answer, timing }: Given): Promise<Ran | null> {
    return this.#ports.pool.answer(this.#turn.address, id, answer, {
      ...timing,
      outlivesFailure: true,
    })
  }

  async #converse(first: Ran): Promise<RunResult> {
    const reserve = this.#ports.machine.post.records === undefined ? noReserve : compensationReserve
    let [count, bytes] = [0, 0]
    for (let ran: Ran | null = first; ran !== null;) {
      // Each run after a long wait would repeat the lines of the log and the progress. Written text has its offset.
      const isKnown =
        ran.kind === 'waiting' && ran.failure === undefined && this.#cursor.isRepeating
      const notices = (ran.notices ?? []).filter(
        (each) => !isKnown || (typeof each !== 'string' && 'offset' in each),
      )
      await tellNotices(this.#ports, this.#turn, notices)
      if (ran.kind !== 'waiting') return this.#ended(ran)
      if (ran.failure !== undefined) {
        this.#cursor.note({ ...ran, calls: [] })
        const error = ran.failure.slice(0, errorCharactersMax)
        return final({ kind: 'failed', error, thrown: thrownNameOf(error), tookMs: 0 })
      }
      // The calls that exceed the limit are not made, so they do not use up the reserve.
      const isExcused = reserve.calls > 0 && count <= callsMax && ran.calls.length <= batchCallsMax
      count = Math.min(count + ran.calls.length, isExcused ? callsMax + 1 : Infinity)
      bytes += weightOf(ran.calls)
      if (count > callsMax + reserve.calls) return final(tooManyCalls)
      if (count > callsMax) this.#steps.exceed(tooManyCalls.error)
      if (bytes > answerBytesMax && reserve.bytes > 0) this.#steps.exceed(tooLarge.error)
      const divergence = this.#cursor.note(ran)
      const next = await (divergence === null ? this.#next() : this.#diverge(divergence))
      if (typeof next === 'string' || 'kind' in next) return next
      bytes += next.answer.length
      if (bytes > answerBytesMax + reserve.bytes) return final(tooLarge)
      ran = await this.#answer(next)
    }
    return 'lost'
  }

  /** No call is sent while the journal has an answer left, so a run that diverges sends nothing. */
  async #next(): Promise<Given | RunResult> {
    const cursor = this.#cursor
    for (;;) {
      const sleeps = [...cursor.open.values()].filter(({ op }) => op === 'sleep')
      const next = cursor.next()
      if (next !== undefined) {
        this.#hasJustSlept = sleeps.some(({ id }) => id === next.id)
        return next
      }
      const missing = cursor.missing()
      if (missing !== null) return this.#diverge(missing)
      if (cursor.open.size === 0) return final(waitsForNothing)
      if (indexOf(this.#turn.log.journal()).bytes > journalBytesMax) return final(tooLarge)
      const stop = await this.#steps.advance(cursor)
      if (stop === 'cancelled') return final({ kind: 'failed', error: cancelledReason, tookMs: 0 })
      if (stop !== null) return stop
    }
  }

  async #ended(ended: Ended): Promise<RunResult> {
    if (ended.kind === 'failed')
      return ended.thrown !== undefined && this.#turn.log.journal() !== undefined
        ? final(ended)
        : ended
    const missing = this.#cursor.missing()
    return missing === null ? ended : this.#diverge(missing)
  }

  /** The requests may hold what the sender must not see, so the error only points to them. */
  async #diverge(entry: DivergenceEntry): Promise<RunResult> {
    const { log, address, message } = this.#turn
    if (!(await log.record([entry]).catch(() => false))) return 'lost'
    const id = invocationId({ address, message: message.message_id })
    const error = `it departs from its journal at step ${entry.step}, and made no further call; \`caxton invocation show\` has the difference for ${id}`
    const { intlVersion: recorded = intlVersion } = log.start
    const hint =
      recorded === intlVersion
        ? ''
        : `; it began with ${recorded} and this node has ${intlVersion}, which may format dates and numbers differently`
    return final({ kind: 'failed', error: error + hint, tookMs: 0 })
  }
}

const final = (ended: Ended): RunResult => ({ ...ended, isFinal: true })
