/** Ties a rollback request to the one history that it may end (docs/explanation/new-history.md, "Repeated requests").
 *
 *  Safety rests on two facts. All attempts of a request name the same epoch, because the caller or `_control` has fixed it. And a
 *  replica leaves an epoch only once. The other notes let a repetition give the first answer, or complete an interrupted attempt;
 *  without them it is refused. */
import { ClustorError } from '../../base/errors.js'
import type { RolledBack } from '../../control-plane/administration.js'
import { unlessControlUnavailable } from '../common/request-notes.js'
import type { RequestNotes } from '../common/request-notes.js'

interface History {
  readonly created: number
  readonly epoch: number
}

/** The newest history that the holders know. */
export interface CurrentHistory extends History {
  /** False if no replica runs in it. The epoch may then be one that they have only promised to wait for. */
  readonly isRunning: boolean
  /** The epoch that a request names. It is an earlier one while a majority still runs in that, and nobody in the newest. */
  readonly namedEpoch: number
}

/** A note has at most 255 characters of JSON, in which escapes may double a text. So warnings are stored apart, in pieces. */
const warningPiece = /.{1,100}/gs
const nameOfPiece = (epoch: number, position: number): string => `warn ${epoch} ${position}`

export class RollbackClaim {
  readonly #partition: string
  readonly #notes: RequestNotes | null
  readonly #endsEpoch: number | undefined
  #hasOtherAttempt = false

  constructor(partition: string, notes: RequestNotes | null, endsEpoch: number | undefined) {
    this.#partition = partition
    this.#notes = notes
    this.#endsEpoch = endsEpoch
  }

  /** @returns the result of the attempt that has succeeded; undefined if none is known.
   *  @throws ERR_IDEMPOTENCY_KEY_REUSED */
  async earlierResult(current: CurrentHistory): Promise<RolledBack | undefined> {
    const notes = this.#notes
    if ((await notes?.find('ends')) === undefined) return undefined
    this.#hasOtherAttempt = true
    // The note stays as it is, but `_control` compares the arguments.
    await this.#note('ends', current)
    const begun = current.isRunning ? await notes?.find(`begins ${current.epoch}`) : undefined
    // Another node of this cluster made it.
    const result = (begun ?? (await notes?.find('result'))) as RolledBack | undefined
    return result === undefined ? undefined : this.#withWarnings(result)
  }

  /** Whether `earlierResult` has found that the request was attempted before. That attempt may still succeed. */
  get hasOtherAttempt(): boolean {
    return this.#hasOtherAttempt
  }

  /** @throws ERR_HISTORY_CHANGED if the request is about another history; ERR_CONTROL_UNAVAILABLE unless it names its epoch. */
  async assertMayEnd({ created, epoch, namedEpoch, isRunning }: CurrentHistory): Promise<void> {
    const wanted: History = { created, epoch: this.#endsEpoch ?? namedEpoch }
    const keeping = this.#notes?.keep('ends', wanted)
    const first = await (this.#endsEpoch === undefined
      ? keeping
      : keeping?.catch(unlessControlUnavailable))
    const named = first ?? wanted
    if (named.created === created) {
      if (named.epoch === namedEpoch) return
      if (!isRunning && (await this.#notes?.find(`awaits ${epoch}`)) === true) return
    }
    const partition = this.#partition
    const message = `this rollback is for epoch ${named.epoch} of ${partition}, which an earlier attempt or another recovery has ended. Check the partition's data before you request a new rollback`
    throw new ClustorError('ERR_HISTORY_CHANGED', message, {
      outcome: 'unknown',
      fields: { partition, epoch },
    })
  }

  /** To be called before the holders are asked to leave an epoch. They then wait for the next one. */
  noteLeaving(epoch: number): Promise<void> {
    return this.#note(`awaits ${epoch + 1}`, true)
  }

  /** To be called before the new history can run. */
  async noteBeginning(result: RolledBack): Promise<void> {
    const lines = result.warnings.map((warning) => warning.replace(/\p{Cc}/gu, ' '))
    const pieces = lines.join('\n').match(warningPiece) ?? []
    for (const [position, piece] of pieces.entries())
      await this.#note(nameOfPiece(result.epoch, position), piece)
    await this.#note(`begins ${result.epoch}`, { ...result, warnings: [] })
  }

  noteResult(result: RolledBack): Promise<void> {
    return this.#note('result', { ...result, warnings: [] })
  }

  async #withWarnings(result: RolledBack): Promise<RolledBack> {
    let text = ''
    for (let position = 0; ; position++) {
      const piece = await this.#notes?.find(nameOfPiece(result.epoch, position))
      if (typeof piece !== 'string') break
      text += piece
    }
    return text === '' ? result : { ...result, warnings: text.split('\n') }
  }

  async #note(name: string, value: unknown): Promise<void> {
    await this.#notes?.keep(name, value).catch(unlessControlUnavailable)
  }
}
