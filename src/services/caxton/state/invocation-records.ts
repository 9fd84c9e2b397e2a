import { weightOf } from '../base/json.js'
import { DeadLetterShares } from './dead-letter-shares.js'
import type { Party } from './dead-letter-shares.js'
import { awaitsReply, copyRecord, newRecord } from './invocation-record.js'
import type { InvocationRecord, RecordedMessage } from './invocation-record.js'
import { invocationId } from './invocations.js'
import type { InvocationRef } from './invocations.js'
import { knownIdsMin } from './known-ids.js'
import type { Arrival, Ending, Ledger, LetterTest, Lineage, Question } from './ledger.js'
import { RecordGroups } from './record-groups.js'
import type { DeadLetter, Message } from './types.js'

// Every replica applies these bounds, so changing one needs a feature gate.
export const retentionMs = 24 * 3_600_000
export const resultBytesMax = 64 * 1024 * 1024
/** What a record counts beside its contents. */
const recordBytes = 2_048
/** Finding the largest group takes a pass over all of them, so records are evicted in batches. */
const evictionBytes = 256 * 1024
const sweepEveryMs = 60_000
const chunkBytes = 1024 * 1024

export interface RecordsHead {
  /** Makes the seeds of invocations unpredictable for their senders. */
  readonly secret: string
  readonly acceptedCount: number
  readonly sweptAt: number
}

/** The record of every invocation. Open ones are bounded by the mailboxes, results by time and size, and dead letters by refusing
 *  the new work of their app. Part of the replicated state. */
export class InvocationRecords implements Ledger {
  readonly secret: string
  /** By message id, and then by receiver if several have had that id. */
  readonly #byId = new Map<string, InvocationRecord | Map<string, InvocationRecord>>()
  readonly #open = new Set<InvocationRecord>()
  /** The open questions, grouped by the id of the invocation that waits for them. */
  readonly #asked = new RecordGroups<InvocationRecord>()
  readonly #results = new RecordGroups<InvocationRecord>()
  /** Grouped by app. */
  readonly #failed = new RecordGroups<InvocationRecord>()
  /** The dead letters that are also among the results and leave with them, grouped by app. */
  readonly #expiring = new RecordGroups<InvocationRecord>()
  readonly #shares = new DeadLetterShares()
  #acceptedCount: number
  #sweptAt: number

  constructor({ secret, acceptedCount, sweptAt }: RecordsHead) {
    this.secret = secret
    this.#acceptedCount = acceptedCount
    this.#sweptAt = sweptAt
  }

  get deadLetterCount(): number {
    return this.#failed.count + this.#expiring.count
  }

  get({ message_id: id, receiver }: Question): InvocationRecord | undefined {
    const found = this.#byId.get(id)
    if (found instanceof Map) return found.get(receiver)
    return found?.receiver === receiver ? found : undefined
  }

  /** Also finds a message that reached the address through a capability. */
  find({ address, message: id }: InvocationRef): InvocationRecord | undefined {
    return (
      this.get({ message_id: id, receiver: address }) ??
      this.withId(id, (record) => record.address === address)[0]
    )
  }

  /** Sorted by receiver, because a snapshot does not keep the order of arrival. */
  withId(
    id: string,
    matches: (record: InvocationRecord) => boolean = () => true,
  ): InvocationRecord[] {
    const found = this.#byId.get(id)
    if (found === undefined) return []
    const records = found instanceof Map ? [...found.values()] : [found]
    return records.filter(matches).sort((left, right) => (left.receiver < right.receiver ? -1 : 1))
  }

  ended(): InvocationRecord[] {
    return [...this.#failed.all(), ...this.#results.all()]
  }

  /** The open invocations that this one has asked. */
  askedBy(asker: InvocationRef): InvocationRecord[] {
    return [...this.#asked.itemsOf(invocationId(asker))]
  }

  /** How much of its share an app uses; 1 at the limit. */
  deadLetterFill(app: string): number {
    return this.#shares.fill(app)
  }

  /** See `DeadLetterShares.fillFor`. */
  deadLetterFillFor(party: Party): number {
    return this.#shares.fillFor(party)
  }

  appsWithDeadLetters(): string[] {
    return this.#shares.apps()
  }

  /** Counts a remembered id. @returns its generation, which has always changed by the time that the id is forgotten. */
  countAccepted(): number {
    this.#acceptedCount += 1
    return Math.floor(this.#acceptedCount / knownIdsMin)
  }

  open(message: RecordedMessage, arrival: Arrival): void {
    const earlier = this.get(message)
    if (earlier !== undefined) this.#remove(earlier)
    this.#insert(newRecord(message, arrival))
  }

  questionOf({ in_reply_to: id, sender }: Message): Question | undefined {
    if (id === undefined) return undefined
    const isAsked = (record: InvocationRecord | undefined): boolean =>
      record?.address === sender && awaitsReply(record)
    const named = this.get({ message_id: id, receiver: sender })
    return isAsked(named) ? named : this.withId(id, isAsked)[0]
  }

  answer(question: Question, reply: Message): InvocationRef | undefined {
    const record = this.get(question)
    if (record?.status === 'open') record.reply = reply
    else if (record !== undefined) this.#update(record, { reply })
    return record?.parent
  }

  end(message: Question, { status, at, reply, signals, interrupted, letter }: Ending): void {
    const record = this.get(message)
    if (record === undefined) return
    this.#update(record, { status, at, reply: record.reply ?? reply, signals, interrupted, letter })
    // The clocks of proposers differ, and one that was far ahead must not stop the sweeps.
    if (Math.abs(at - this.#sweptAt) >= sweepEveryMs) this.#sweep(at)
  }

  isOpen(question: Question): boolean {
    return awaitsReply(this.get(question))
  }

  replyTo(id: string, address?: string): Message | undefined {
    return (address === undefined ? this.withId(id)[0] : this.find({ address, message: id }))?.reply
  }

  deadLetters(): DeadLetter[] {
    return this.#withLetters().flatMap(({ letter }) => letter ?? [])
  }

  *takeDeadLetters(matches: LetterTest): Generator<readonly [DeadLetter, Lineage]> {
    for (const record of this.#failedThat(matches)) {
      this.#remove(record)
      yield [record.letter as DeadLetter, record]
    }
  }

  /** Keeps only the results of the matching dead letters. @returns how many there were. */
  discard(matches: LetterTest, at: number): number {
    const records = this.#failedThat(matches)
    for (const record of records) {
      // The result of one discarded letter may evict a later one that expires.
      if (this.get(record) === record)
        this.#update(record, { status: 'discarded', at, letter: undefined })
    }
    return records.length
  }

  saveHead(): RecordsHead {
    return { secret: this.secret, acceptedCount: this.#acceptedCount, sweptAt: this.#sweptAt }
  }

  /** Copies of all records, in chunks that are quick to serialize. */
  saveChunks(): InvocationRecord[][] {
    const chunks: InvocationRecord[][] = []
    let bytes = chunkBytes
    for (const record of [...this.#open, ...this.ended()]) {
      if (bytes >= chunkBytes) {
        chunks.push([])
        bytes = 0
      }
      chunks.at(-1)?.push(copyRecord(record))
      bytes += Math.max(record.bytes, recordBytes)
    }
    return chunks
  }

  loadChunk(records: readonly InvocationRecord[]): void {
    for (const record of records) this.#insert(copyRecord(record))
  }

  #withLetters(): InvocationRecord[] {
    const kept = this.#failed.all()
    if (this.#expiring.count === 0) return kept
    return [...kept, ...this.#expiring.all()].sort((left, right) => left.at - right.at)
  }

  #failedThat(matches: LetterTest): InvocationRecord[] {
    return this.#withLetters().filter(({ letter }) => letter !== undefined && matches(letter))
  }

  #update(record: InvocationRecord, changes: Partial<InvocationRecord>): void {
    this.#leaveGroup(record)
    const { reply, signals, interrupted, letter } = Object.assign(record, changes)
    record.bytes =
      recordBytes + weightOf(reply?.content) + weightOf(interrupted) + weightOf(letter ?? signals)
    this.#joinGroup(record)
    while (this.#results.bytes > resultBytesMax) this.#evict()
  }

  /** The largest group makes room, so a busy app does not shorten the retention of a quiet one. */
  #evict(): void {
    const bytesWanted = this.#results.bytes - evictionBytes
    const group = this.#results.largest()
    const halfBytes = (this.#results.get(group)?.bytes ?? 0) / 2
    const bytesMin = Math.max(bytesWanted, this.#results.bytes - halfBytes)
    for (const record of this.#results.itemsOf(group)) {
      this.#remove(record)
      if (this.#results.bytes <= bytesMin) return
    }
  }

  #sweep(now: number): void {
    this.#sweptAt = now
    for (const group of this.#results.names()) {
      for (const record of this.#results.itemsOf(group)) {
        if (record.at > now - retentionMs || awaitsReply(record)) break
        this.#remove(record)
      }
    }
  }

  #insert(record: InvocationRecord): void {
    const { message_id: id, receiver } = record
    const found = this.#byId.get(id)
    if (found === undefined) this.#byId.set(id, record)
    else if (found instanceof Map) found.set(receiver, record)
    else this.#byId.set(id, new Map([found, record].map((each) => [each.receiver, each])))
    this.#joinGroup(record)
  }

  #remove(record: InvocationRecord): void {
    const found = this.#byId.get(record.message_id)
    if (found instanceof Map && found.size > 1) found.delete(record.receiver)
    else this.#byId.delete(record.message_id)
    this.#leaveGroup(record)
  }

  #joinGroup(record: InvocationRecord): void {
    const asker = waitingAskerOf(record)
    if (asker !== undefined) this.#asked.add(asker, record)
    if (record.status === 'open') this.#open.add(record)
    else if (awaitsOperator(record)) {
      this.#failed.add(record.app, record)
      this.#shares.count(record, 1)
    } else this.#results.add(resultGroupOf(record), record)
    if (record.letter?.expires === true) this.#expiring.add(record.app, record)
  }

  #leaveGroup(record: InvocationRecord): void {
    const asker = waitingAskerOf(record)
    if (asker !== undefined) this.#asked.delete(asker, record)
    if (record.status === 'open') this.#open.delete(record)
    else if (awaitsOperator(record)) {
      this.#shares.count(record, -1)
      this.#failed.delete(record.app, record)
    } else this.#results.delete(resultGroupOf(record), record)
    if (record.letter?.expires === true) this.#expiring.delete(record.app, record)
  }
}

const awaitsOperator = ({ status, letter }: InvocationRecord): boolean =>
  status === 'failed' && letter?.expires !== true

const waitingAskerOf = ({ status, isAsk, parent }: InvocationRecord): string | undefined =>
  status === 'open' && isAsk && parent !== undefined ? invocationId(parent) : undefined

/** An app's internal messages and timers do not evict the results that its clients may still fetch. */
function resultGroupOf(record: InvocationRecord): string {
  if (record.letter?.expires === true) return `refused ${record.app}`
  if (awaitsReply(record)) return `unanswered ${record.app}`
  if (record.generation === undefined) return `internal ${record.app}`
  return `${record.isAsk ? 'asked' : 'sent'} ${record.app}`
}
