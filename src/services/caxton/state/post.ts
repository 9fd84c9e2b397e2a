import type { Resident } from './agents.js'
import type { Happened } from './events.js'
import { refusalOf } from './admission.js'
import { KnownIds, Shelf } from './shelf.js'
import type { CallAnswers, DeadLetter, Message, Refusal } from './types.js'
import { weightOf } from '../base/json.js'
import { keepAnswer, replyText } from './call-answers.js'

/** An open question: the agent that may answer it, or that and the turn that waits. `true` lets any agent answer. */
type Asked = true | string | { readonly of: string; readonly by: string; readonly during: string }

const knownIdsMin = 1_000_000
const shelfBounds = { countMax: 10_000, bytesMax: 32 * 1024 * 1024 }
/** Agents may fill a mailbox twice as far as clients, so that work that was accepted goes on while clients are refused. */
const agentsFill = 2
const capabilityPrefix = 'capability:'

/** Takes messages to mailboxes, answers to who asked, and keeps what could not be delivered. Part of the replicated state. */
export class Post {
  readonly deadLetters = new Shelf<DeadLetter>({ ...shelfBounds, bytesOf: weightOf })
  /** Answers by the id of the message that asked. */
  readonly answers = new Shelf<Message>({
    ...shelfBounds,
    bytesOf: ({ content }) => weightOf(content),
  })
  readonly #asked = new Shelf<Asked>({ countMax: knownIdsMin, bytesMax: 0, bytesOf: () => 0 })
  readonly known = new KnownIds(knownIdsMin)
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
      if (this.known.has(message.message_id)) return 'duplicate'
      const resident = this.#receiverOf(message)
      if (resident === undefined) return 'agent-not-found'
      // The question of an agent belongs to work that was accepted before, which no brake refuses.
      const isInternal = message.during !== undefined
      const refusal = isInternal ? null : refusalOf(this.#settings, message, at)
      if (refusal !== null) return refusal
      if (fillOf(resident) >= (isInternal ? agentsFill : 1)) return 'queue-full'
      this.known.add(message.message_id)
      this.deliver(message, at)
      return null
    })
  }

  /** Takes messages that were accepted before. @returns how many have no receiver and are dead letters. */
  replay(messages: readonly Message[], at: number): number {
    let buried = 0
    for (const message of messages) {
      if (this.known.has(message.message_id)) continue
      this.known.add(message.message_id)
      if (this.#receiverOf(message) === undefined) buried += 1
      this.deliver(message, at)
    }
    return buried
  }

  /** The agent whose mailbox cannot take its share of a turn's messages, if there is one. */
  fullMailbox(sender: Resident, consumed: Message, sends: readonly Message[]): string | null {
    const [first, second] = sends.filter((message) => {
      const receiver = this.#receiverOf(message)
      return receiver !== undefined && fillOf(receiver) >= agentsFill && !this.#isAnswer(message)
    })
    if (first === undefined) return null
    const growthBytes = weightOf(first.content) - weightOf(consumed.content)
    const passes =
      second === undefined && mayPassOn(sender, this.#receiverOf(first) as Resident, growthBytes)
    return passes ? null : first.receiver
  }

  /** @param answers what the turns of a dead letter had been answered. */
  deliver(message: Message, at: number, answers?: CallAnswers): void {
    if (this.#isAnswer(message)) {
      this.#answer(message.in_reply_to ?? '', message, at)
      return
    }
    const resident = this.#receiverOf(message)
    if (message.ask === true) this.#expectAnswer(message, resident?.agent.name ?? '')
    if (resident === undefined) {
      this.bury({ message }, 'agent-not-found', at)
      return
    }
    resident.mailbox.push({ message, at, tries: 0, notBefore: message.due ?? 0, answers })
    resident.mailboxBytes += weightOf(message.content)
    this.#tell({ kind: 'mail', agent: resident.agent.name })
  }

  /** Keeps a message that has no effect, and tells who waits for its answer. */
  bury(
    { message, answers }: Pick<DeadLetter, 'message' | 'answers'>,
    reason: string,
    at: number,
  ): void {
    this.deadLetters.put(message.message_id, { message, reason, at, answers })
    this.#tell({ kind: 'dead', at, message, reason })
    if (this.#asked.get(message.message_id) === undefined) return
    this.#answer(message.message_id, failureOf(message, reason), at)
  }

  /** Dead letters go back to their receivers, those of one conversation or all. */
  revive(which: { conversation: string | null; since: number; at: number }): number {
    const { conversation, since, at } = which
    const letters = this.deadLetters
      .values()
      .filter(
        (letter) =>
          letter.at >= since &&
          (conversation === null || letter.message.conversation_id === conversation) &&
          this.#receiverOf(letter.message) !== undefined,
      )
    for (const { message, answers } of letters) {
      this.deadLetters.delete(message.message_id)
      this.answers.delete(message.message_id)
      this.deliver(message, at, answers)
    }
    return letters.length
  }

  save(): unknown[] {
    const { answers, deadLetters } = this
    return [answers.save(), deadLetters.save(), this.#asked.save(), this.known.save()]
  }

  load(saved: unknown[]): void {
    const [answers, deadLetters, asked, known] = saved as [
      [string, string][],
      [string, string][],
      [string, string][],
      string[][],
    ]
    this.answers.load(answers)
    this.deadLetters.load(deadLetters)
    this.#asked.load(asked)
    this.known.load(known)
  }

  #expectAnswer({ message_id: id, sender: by, during }: Message, of: string): void {
    this.#asked.put(id, during === undefined ? of : { of, by, during })
  }

  /** Only the agent that was asked can answer: another one may have guessed the id. */
  #isAnswer({ in_reply_to: question, sender }: Message): boolean {
    const asked = question === undefined ? undefined : this.#asked.get(question)
    return asked === true || sender === (typeof asked === 'object' ? asked.of : asked)
  }

  #answer(question: string, message: Message, at: number): void {
    const asked = this.#asked.get(question)
    if (typeof asked === 'object') {
      // A busy cluster turns the shelf over sooner than another node takes over the turn that waits.
      const mailbox = this.#residents.get(asked.by)?.mailbox ?? []
      keepAnswer(mailbox, { message: asked.during, key: question, value: replyText(message) })
    }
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

/** How full a mailbox is: 1 at its limit. */
const fillOf = (resident: Resident): number =>
  Math.max(resident.mailbox.length / resident.agent.limits.mailbox, byteFillOf(resident))

const byteFillOf = ({ agent, mailboxBytes }: Resident): number =>
  mailboxBytes / (agent.limits.mailboxBytes ?? Infinity)

/** Agents with full mailboxes that send to each other, or to themselves, would wait for ever. So the fullest one may exchange a
 *  message for another, which adds nothing. Agents without `mailboxBytes` keep the rule under which their log was written. */
const mayPassOn = (sender: Resident, receiver: Resident, growthBytes: number): boolean =>
  sender.agent.limits.mailboxBytes !== undefined &&
  fillOf(sender) >= fillOf(receiver) &&
  (growthBytes <= 0 || byteFillOf(receiver) < agentsFill)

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
