import type { Resident } from './agents.js'
import type { Happened } from './events.js'
import { refusalOf } from './admission.js'
import { KnownIds, Shelf } from './shelf.js'
import type { DeadLetter, Message, Refusal } from './types.js'

const knownIdsMin = 500_000
const shelfBounds = { countMax: 10_000, charactersMax: 64 * 1024 * 1024 }
const capabilityPrefix = 'capability:'

/** Takes messages to mailboxes, answers to who asked, and keeps what could not be delivered. Part of the replicated state. */
export class Post {
  readonly deadLetters = new Shelf<DeadLetter>(shelfBounds)
  /** Answers by the id of the message that asked. */
  readonly answers = new Shelf<Message>(shelfBounds)
  readonly #asked = new Shelf<true>(shelfBounds)
  readonly #known = new KnownIds(knownIdsMin)
  readonly #residents: ReadonlyMap<string, Resident>
  readonly #settings: ReadonlyMap<string, unknown>
  readonly #tell: (event: Happened) => void

  constructor(
    residents: ReadonlyMap<string, Resident>,
    settings: ReadonlyMap<string, unknown>,
    tell: (event: Happened) => void,
  ) {
    this.#residents = residents
    this.#settings = settings
    this.#tell = tell
  }

  /** Takes messages from outside, each id once.
   *  @returns for each message why it was not taken, or null. */
  accept(messages: readonly Message[], at: number): (Refusal | null)[] {
    return messages.map((message) => {
      if (this.#known.has(message.message_id)) return 'duplicate'
      const resident = this.#receiverOf(message)
      if (resident === undefined) return 'agent-not-found'
      const refusal = refusalOf(this.#settings, message, at)
      if (refusal !== null) return refusal
      if (isFull(resident)) return 'queue-full'
      this.#known.add(message.message_id)
      this.deliver(message, at)
      return null
    })
  }

  /** Takes messages that were accepted before. @returns how many have no receiver and are dead letters. */
  replay(messages: readonly Message[], at: number): number {
    let buried = 0
    for (const message of messages) {
      if (this.#known.has(message.message_id)) continue
      this.#known.add(message.message_id)
      if (this.#receiverOf(message) === undefined) buried += 1
      this.deliver(message, at)
    }
    return buried
  }

  /** The agent whose mailbox cannot take its share of a turn's messages, if there is one. Agents may fill a mailbox twice as far as
   *  clients, or an agent whose mailbox clients have filled could never send to itself, and so never empty it. */
  fullMailbox(messages: readonly Message[]): string | null {
    const full = messages.find((message) => {
      if (this.#isAnswer(message)) return false
      const resident = this.#receiverOf(message)
      return resident !== undefined && resident.mailbox.length >= 2 * resident.agent.limits.mailbox
    })
    return full?.receiver ?? null
  }

  deliver(message: Message, at: number): void {
    if (this.#isAnswer(message)) {
      this.#answer(message.in_reply_to ?? '', message, at)
      return
    }
    if (message.ask === true) this.#asked.put(message.message_id, true)
    const resident = this.#receiverOf(message)
    if (resident === undefined) {
      this.bury(message, 'agent-not-found', at)
      return
    }
    resident.mailbox.push({ message, at, tries: 0, notBefore: message.due ?? 0 })
    this.#tell({ kind: 'mail', agent: resident.agent.name })
  }

  /** Keeps a message that has no effect, and tells who waits for its answer. */
  bury(message: Message, reason: string, at: number): void {
    this.deadLetters.put(message.message_id, { message, reason, at })
    this.#tell({ kind: 'dead', at, message, reason })
    if (!this.#asked.has(message.message_id)) return
    this.#answer(message.message_id, failureOf(message, reason), at)
  }

  /** Dead letters go back to their receivers, those of one conversation or all. */
  revive(which: { conversation: string | null; since: number; at: number }): number {
    const { conversation, since, at } = which
    const letters = [...this.deadLetters.entries()].filter(
      ([, letter]) =>
        letter.at >= since &&
        (conversation === null || letter.message.conversation_id === conversation) &&
        this.#receiverOf(letter.message) !== undefined,
    )
    for (const [id, { message }] of letters) {
      this.deadLetters.delete(id)
      this.deliver(message, at)
    }
    return letters.length
  }

  save(): unknown[] {
    const { answers, deadLetters } = this
    return [answers.save(), deadLetters.save(), this.#asked.save(), this.#known.save()]
  }

  load(saved: unknown[]): void {
    const [answers, deadLetters, asked, known] = saved as [
      [string, string][],
      [string, string][],
      [string, string][],
      [string[], string[]],
    ]
    this.answers.load(answers)
    this.deadLetters.load(deadLetters)
    this.#asked.load(asked)
    this.#known.load(known)
  }

  #isAnswer({ in_reply_to: question }: Message): boolean {
    return question !== undefined && this.#asked.has(question)
  }

  #answer(question: string, message: Message, at: number): void {
    this.#asked.delete(question)
    this.answers.put(question, message)
    this.#tell({ kind: 'answered', at, message })
  }

  /** By name, or any agent with a capability: the one with the fewest messages. */
  #receiverOf({ receiver }: Message): Resident | undefined {
    if (!receiver.startsWith(capabilityPrefix)) return this.#residents.get(receiver)
    const wanted = receiver.slice(capabilityPrefix.length)
    return [...this.#residents.values()]
      .filter(({ agent }) => agent.capabilities.includes(wanted) && agent.wanted === 'running')
      .sort((left, right) => left.mailbox.length - right.mailbox.length)[0]
  }
}

const isFull = ({ agent, mailbox }: Resident): boolean => mailbox.length >= agent.limits.mailbox

/** The answer to a message that had no effect. */
export const failureOf = (message: Message, reason: string): Message => ({
  message_id: `${message.message_id}:failed`,
  performative: 'failure',
  sender: message.receiver,
  receiver: message.sender,
  content: { error: reason },
  conversation_id: message.conversation_id,
  in_reply_to: message.message_id,
})
