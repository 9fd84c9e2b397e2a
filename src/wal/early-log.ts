import { ClustorError } from '../base/errors.js'
import type { LogIndex } from '../base/ids.js'
import type { Ownership } from '../os/lent-bytes.js'
import type { HardState } from '../raft/ready.js'
import { RenewableLog } from './renewable-log.js'
import type { BeginLog } from './renewable-log.js'
import type { FrameBatch, LogWrite, ReplicaLog } from './replica-log.js'

type Done = (error: ClustorError | null) => void

interface Answer {
  readonly done: Done
  /** undefined while it is not known. */
  outcome: ClustorError | null | undefined
}

/** Entries that may have been answered, and that the disk does not have yet. */
interface Unwritten {
  readonly firstIndex: LogIndex
  readonly waiters: (() => void)[]
}

/** A log that answers writes of entries before the disk does (option answerBeforeSync): a power failure may take the last ones. Votes wait
 *  for the disk as ever. Answers come in call order. */
export class EarlyLog extends RenewableLog {
  readonly #answers: Answer[] = []
  readonly #unwritten = new Set<Unwritten>()
  #vote: Pick<HardState, 'term' | 'vote'>
  /** The first write that was answered and then failed: from there on nothing here can be trusted. */
  #lost: ClustorError | null = null

  constructor(log: ReplicaLog, begin: BeginLog) {
    super(log, begin)
    this.#vote = log.recovered.hardState
  }

  override persist(write: LogWrite, done: Done): void {
    const answer: Answer = { done, outcome: undefined }
    this.#answers.push(answer)
    const unwritten = this.#answerEarly(write, answer)
    super.persist(write, (error) => {
      if (error !== null && answer.outcome === null) this.#lost ??= lostWrite(error)
      if (unwritten !== null) this.#endWait(unwritten)
      this.#settle(answer, error ?? this.#lost)
    })
  }

  override async read(
    firstIndex: LogIndex,
    lastIndex: LogIndex,
    bytesMax: number,
    ownership?: Ownership,
  ): Promise<FrameBatch> {
    await this.#whenWritten(lastIndex)
    return await super.read(firstIndex, lastIndex, bytesMax, ownership)
  }

  override async truncatePrefix(before: LogIndex): Promise<void> {
    await this.#whenWritten(before - 1)
    await super.truncatePrefix(before)
  }

  /** @returns null if the answer must wait for the disk. */
  #answerEarly({ hardState, beginAt, frames }: LogWrite, answer: Answer): Unwritten | null {
    const { term, vote } = this.#vote
    const isVote = hardState !== undefined && (hardState.term !== term || hardState.vote !== vote)
    if (isVote) this.#vote = hardState
    if (isVote || beginAt !== undefined || frames === undefined) return null
    setImmediate(() => {
      this.#settle(answer, this.#lost)
    })
    const unwritten = { firstIndex: frames.range.firstIndex, waiters: [] }
    this.#unwritten.add(unwritten)
    return unwritten
  }

  /** The caller takes answered entries for durable, while the disk may lack them, or still show those that they replace.
   *  @throws ERR_LOG_POISONED if an answered write has failed. */
  async #whenWritten(lastIndex: number): Promise<void> {
    const newest = [...this.#unwritten].findLast(({ firstIndex }) => firstIndex <= lastIndex)
    if (newest !== undefined) await new Promise<void>((resolve) => newest.waiters.push(resolve))
    if (this.#lost !== null) throw this.#lost
  }

  #endWait(unwritten: Unwritten): void {
    this.#unwritten.delete(unwritten)
    for (const wake of unwritten.waiters) wake()
  }

  #settle(answer: Answer, outcome: ClustorError | null): void {
    if (answer.outcome !== undefined) return
    answer.outcome = outcome
    for (let next = this.#answers[0]; next?.outcome !== undefined; next = this.#answers[0]) {
      this.#answers.shift()
      next.done(next.outcome)
    }
  }
}

const lostWrite = (cause: ClustorError): ClustorError =>
  new ClustorError(
    'ERR_LOG_POISONED',
    `an entry that was answered before its sync (answerBeforeSync) was not written: ${cause.message}`,
    { cause },
  )
