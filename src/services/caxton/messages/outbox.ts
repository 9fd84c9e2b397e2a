import { DurableLog } from 'clustor/log'
import type { Message } from '../state/types.js'
import { weightOf } from '../base/json.js'
import { contentBytesMax } from '../state/types.js'

/** What became of the queued messages. */
export interface Replayed {
  readonly replayed: number
  readonly refused: number
}

/** Messages, or the mark that all entries before `next` were replayed; without `next`, all before the mark. */
type Entry =
  { readonly messages: readonly Message[] } | { readonly done: true; readonly next?: number }

interface OutboxPorts {
  /** Brings messages to the majority. @returns how many became dead letters. */
  readonly deliver: (messages: readonly Message[]) => Promise<number>
  readonly tell: (text: string) => void
  /** A write or a sync has failed, and the outbox takes no more messages until it is opened again. */
  readonly onFailure: (error: Error) => void
}

const waitingMax = 100_000
/** After the replay all of it is in the memory of every node. */
const waitingBytesMax = 64 * 1024 * 1024
const batchBytes = 256 * 1024

/** Messages that a node took while no majority could be reached: on its own disk, in their order. When the cluster is whole again
 *  they go to the log; the ids that it knows make sure that none counts twice. */
export class Outbox {
  readonly #log: DurableLog
  readonly #ports: OutboxPorts
  /** The first entry that is not replayed. */
  #next = 1
  /** Messages in entries from there on, in all, by conversation and by id. */
  #waiting = 0
  #waitingBytes = 0
  readonly #conversations = new Map<string, number>()
  readonly #ids = new Map<string, number>()
  #appending: Promise<unknown> = Promise.resolve()
  #replaying: Promise<Replayed> | null = null

  private constructor(log: DurableLog, ports: OutboxPorts) {
    this.#log = log
    this.#ports = ports
  }

  static async open(directory: string, ports: OutboxPorts): Promise<Outbox> {
    const { log } = await DurableLog.open({
      directory,
      payloadBytesMax: contentBytesMax + batchBytes,
    })
    return Outbox.over(log, ports).catch(async (error: unknown) => {
      await log.close()
      throw error
    })
  }

  static async over(log: DurableLog, ports: OutboxPorts): Promise<Outbox> {
    const outbox = new Outbox(log, ports)
    // What was replayed leaves a mark, since only whole segments are removed.
    for await (const { index, payload } of log.read()) {
      const entry = read(payload)
      if ('done' in entry) outbox.#next = entry.next ?? index
    }
    for await (const { index, payload } of log.read()) {
      if (index >= outbox.#next) outbox.#count(messagesIn(payload), 1)
    }
    return outbox
  }

  get waiting(): number {
    return this.#waiting
  }

  get isFull(): boolean {
    return this.#waiting >= waitingMax || this.#waitingBytes >= waitingBytesMax
  }

  has(id: string): boolean {
    return this.#ids.has(id)
  }

  /** Whether something of the message's conversation waits here. */
  holds(message: Message): boolean {
    return this.#conversations.has(message.conversation_id)
  }

  /** Resolves when the messages are on this node's disk. @returns the id under which they wait. */
  async add(messages: readonly Message[]): Promise<number> {
    const appended = this.#reporting(this.#log.append(write({ messages })))
    this.#count(messages, 1)
    this.#appending = appended.catch(() => this.#count(messages, -1))
    return (await appended).index
  }

  /** Replays what waits; one at a time. */
  replay(): Promise<Replayed> {
    this.#replaying ??= this.#replayAll().finally(() => {
      this.#replaying = null
    })
    return this.#replaying
  }

  close(): Promise<void> {
    return this.#log.close()
  }

  async #replayAll(): Promise<Replayed> {
    if (this.#waiting === 0) return { replayed: 0, refused: 0 }
    this.#ports.tell(`Replaying ${this.#waiting} queued messages`)
    let replayed = 0
    let refused = 0
    while (this.#waiting > 0) {
      const { messages, next } = await this.#readBatch()
      refused += await this.#ports.deliver(messages)
      replayed += messages.length
      this.#count(messages, -1)
      this.#next = next
    }
    await this.#reporting(this.#log.append(write({ done: true, next: this.#next })))
    await this.#reporting(this.#log.truncatePrefix({ before: this.#next }))
    this.#ports.tell('Cluster synchronized')
    return { replayed: replayed - refused, refused }
  }

  async #readBatch(): Promise<{ messages: Message[]; next: number }> {
    await this.#appending
    const payloads: (readonly Message[])[] = []
    let next = this.#next
    let bytes = 0
    for await (const { index, payload } of this.#log.read({ from: next })) {
      payloads.push(messagesIn(payload))
      next = index + 1
      bytes += payload.length
      if (bytes >= batchBytes) break
    }
    return { messages: payloads.flat(), next }
  }

  /** Reports a failure that has stopped the log. A full disk fails only the one write. */
  #reporting<Result>(writing: Promise<Result>): Promise<Result> {
    return writing.catch((error: unknown) => {
      const { poisoned } = this.#log.stats()
      if (poisoned !== null) this.#ports.onFailure(poisoned)
      throw error
    })
  }

  #count(messages: readonly Message[], step: 1 | -1): void {
    this.#waiting += step * messages.length
    for (const { conversation_id: conversation, message_id: id, content } of messages) {
      this.#waitingBytes += step * weightOf(content)
      tally(this.#conversations, conversation, step)
      tally(this.#ids, id, step)
    }
  }
}

function tally(counts: Map<string, number>, key: string, step: number): void {
  const count = (counts.get(key) ?? 0) + step
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}

const write = (entry: Entry): Buffer => Buffer.from(JSON.stringify(entry))
const read = (payload: Uint8Array): Entry => JSON.parse(Buffer.from(payload).toString()) as Entry

function messagesIn(payload: Uint8Array): readonly Message[] {
  const entry = read(payload)
  return 'done' in entry ? [] : entry.messages
}
