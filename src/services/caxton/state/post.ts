import { weightOf } from '../base/json.js'
import { capabilityPrefix, isCapability, splitAddress } from './address.js'
import { refusalOf } from './admission.js'
import { awaitsAnswer, closesCycle } from './ask-cycles.js'
import { keepAnswer, replyText } from './call-answers.js'
import type { Format } from './commands.js'
import type { Happened } from './events.js'
import { agentsFill, areKeysFull, areTimersFull, fillOf, mayPassOn } from './fill.js'
import { consume, enqueue, instanceAt, instanceOf, openInstance, setTimer } from './instances.js'
import type { Instance, Resident, Residents } from './instances.js'
import { changeEventOf, recordReply } from './invocations.js'
import { append } from './journal.js'
import { KnownIds } from './known-ids.js'
import type { KnownId } from './known-ids.js'
import { Shelf } from './shelf.js'
import type { DeadLetter, History, Message, Refusal } from './types.js'

/** The time and the rules of the command that is applied. */
interface Stamp {
  readonly at: number
  readonly format?: Format
}

export type Question = Pick<Message, 'message_id' | 'receiver'>

/** Where a message goes. The instance of a key may not exist yet. */
interface Target {
  readonly resident: Resident
  readonly key: string | undefined
}

/** An open question: the agent that may answer it, or that and the turn that waits. `true` lets any agent answer. */
type Asked = true | string | { readonly of: string; readonly by: string; readonly during: string }

export const cancelledReason = 'the invocation was cancelled'

const knownIdsMin = 1_000_000
const shelfBounds = { countMax: 10_000, bytesMax: 32 * 1024 * 1024 }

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
  readonly #residents: Residents
  readonly #settings: ReadonlyMap<string, unknown>
  readonly #tell: (event: Happened) => void

  constructor(
    residents: Residents,
    settings: ReadonlyMap<string, unknown>,
    tell: (event: Happened) => void,
  ) {
    this.#residents = residents
    this.#settings = settings
    this.#tell = tell
  }

  /** Takes messages from outside, each id once.
   *  @returns for each message why it was not taken, or null. */
  accept(messages: readonly Message[], stamp: Stamp): (Refusal | null)[] {
    return messages.map((message) => {
      const refusal = this.#idRefusal(message, stamp.format) ?? this.#refusal(message, stamp)
      if (refusal !== null) return refusal
      this.#remember(message, stamp.format)
      this.deliver(message, stamp)
      return null
    })
  }

  /** Takes messages that were accepted before. @returns how many cannot be delivered and are dead letters. */
  replay(messages: readonly Message[], stamp: Stamp): number {
    let buried = 0
    for (const message of messages) {
      const refusal = this.#idRefusal(message, stamp.format)
      if (refusal === 'duplicate') continue
      this.#remember(message, stamp.format)
      if (refusal !== null || this.#targetOf(message, stamp.format) === undefined) buried += 1
      if (refusal === null) this.deliver(message, stamp)
      else this.bury({ message }, refusal, stamp.at)
    }
    return buried
  }

  /** The instance that cannot take its share of a turn's messages, if there is one. */
  fullMailbox(
    sender: Instance,
    consumed: Message,
    { sends, format }: { readonly sends: readonly Message[]; readonly format?: Format },
  ): string | null {
    const [first, second] = sends.filter((message) => {
      const receiver = this.#instanceFor(message, format)
      if (receiver === undefined) return false
      // An instance that waited for room among its own timers would handle none of them; its node fails the turn instead.
      const isFull = isTimer(message, format)
        ? receiver !== sender && areTimersFull(receiver)
        : fillOf(receiver, format) >= agentsFill
      return isFull && !this.#isAnswer(message)
    })
    if (first === undefined) return null
    const receiver = this.#instanceFor(first, format) as Instance
    const passes =
      second === undefined &&
      !isTimer(first, format) &&
      mayPassOn([sender, consumed], [receiver, first], format)
    return passes ? null : first.receiver
  }

  /** @param history of a dead letter. */
  deliver(message: Message, { at, format }: Stamp, history?: History): void {
    if (this.#isAnswer(message)) {
      this.#answer(this.known.slotOf(message.in_reply_to ?? '', message.sender), message, at)
      return
    }
    const target = this.#targetOf(message, format)
    const instance = target && openInstance(target.resident, target.key)
    if (message.ask === true) this.#expectAnswer(message, instance?.address ?? '')
    if (instance === undefined) {
      this.bury({ message }, 'agent-not-found', at)
      return
    }
    const isDelayed =
      isTimer(message, format) && (history?.answers ?? history?.journal) === undefined
    if (isDelayed) setTimer(instance, message)
    else enqueue(instance, { message, at, tries: 0, notBefore: message.due ?? 0, ...history })
    this.#tell({
      kind: isDelayed ? 'timer' : 'mail',
      agent: instance.agent.name,
      key: instance.key,
    })
  }

  /** Keeps a message that has no effect, and tells who waits for its answer. */
  bury(letter: Omit<DeadLetter, 'reason' | 'at'>, reason: string, at: number): void {
    const { message, answers, journal, signals } = letter
    const address = journal && letter.address
    const kept = { message, reason, at, answers, journal, signals, address }
    this.deadLetters.put(this.#slotOf(message), kept)
    this.discard(message, reason, at)
  }

  /** The same without a dead letter, so that no replay brings the message back. */
  discard(message: Message, reason: string, at: number): void {
    const slot = this.#slotOf(message)
    this.#tell({ kind: 'dead', at, message, reason })
    if (this.#asked.get(slot) !== undefined) this.#answer(slot, failureOf(message, reason), at)
  }

  /** Makes dead letters of the messages and timers of an instance that was removed. */
  buryAll(instance: Instance, at: number): void {
    while (instance.mailbox.length > 0) {
      const waiting = consume(instance, 0)
      if (waiting.cancelledAt !== undefined) this.discard(waiting.message, cancelledReason, at)
      else this.bury({ ...waiting, address: instance.address }, 'agent-removed', at)
    }
    for (const message of instance.timers?.all() ?? []) this.bury({ message }, 'agent-removed', at)
  }

  /** Dead letters go back to their receivers, those of one conversation or all. */
  revive(which: Stamp & { conversation: string | null; since: number }): number {
    const { conversation, since, format } = which
    const letters = this.deadLetters
      .entries()
      .filter(
        ([, letter]) =>
          letter.at >= since &&
          (conversation === null || letter.message.conversation_id === conversation) &&
          this.#targetOf(letter.message, format) !== undefined,
      )
    for (const [slot, { message, answers, journal, signals }] of letters) {
      this.deadLetters.delete(slot)
      this.answers.delete(slot)
      // It must not replace a timer that was set under its id meanwhile.
      this.deliver(
        message.timer === undefined ? message : { ...message, timer: undefined },
        which,
        {
          answers,
          journal: journal && (append(journal, [{ kind: 'replay', at: which.at }]) ?? journal),
          signals,
        },
      )
    }
    return letters.length
  }

  /** The kept answer to a message. */
  answerTo(question: Question): Message | undefined {
    const answer = this.answers.get(this.#slotOf(question))
    return answer !== undefined && this.isAnswerTo(question, answer) ? answer : undefined
  }

  /** Whether a question was delivered and has no answer yet. */
  isOpen(question: Question): boolean {
    return this.#asked.get(this.#slotOf(question)) !== undefined
  }

  /** Whether an answer with the right `in_reply_to` is not meant for the same id at another receiver. */
  isAnswerTo({ message_id: id, receiver }: Question, { sender }: Message): boolean {
    return (
      sender === receiver || isCapability(receiver) || this.known.firstReceiverOf(id) === undefined
    )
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
      KnownId[][],
    ]
    this.answers.load(answers)
    this.deadLetters.load(deadLetters)
    this.#asked.load(asked)
    this.known.load(known)
  }

  #idRefusal({ message_id: id, receiver }: Message, format: Format): Refusal | null {
    if (format === undefined) return this.known.has(id) ? 'duplicate' : null
    if (this.known.has(id, receiver)) return 'duplicate'
    const first = this.known.firstReceiverOf(id)
    // A capability may stand for the agent that had the id before, or for another one.
    return first !== undefined && (isCapability(first) || isCapability(receiver))
      ? 'id-conflict'
      : null
  }

  #remember({ message_id: id, receiver, during }: Message, format: Format): void {
    const isUnique = format === undefined || (during !== undefined && !this.known.has(id))
    this.known.add(id, isUnique ? undefined : receiver)
  }

  #refusal(message: Message, { at, format }: Stamp): Refusal | null {
    const target = this.#targetOf(message, format)
    if (target === undefined) return 'agent-not-found'
    const instance = instanceOf(target.resident, target.key)
    // The question of an agent belongs to work that was accepted before, which no brake refuses.
    const isInternal = message.during !== undefined
    const refusal = isInternal
      ? this.#questionRefusal(message, instance, format)
      : refusalOf(this.#settings, message, at)
    if (refusal !== null) return refusal
    if (!isInternal && target.key !== undefined && areKeysFull(target.resident)) return 'queue-full'
    if (instance === undefined) return null
    const isFull = isTimer(message, format)
      ? areTimersFull(instance)
      : fillOf(instance, format) >= (isInternal ? agentsFill : 1)
    return isFull ? 'queue-full' : null
  }

  #questionRefusal(question: Message, asked: Instance | undefined, format: Format): Refusal | null {
    const asker = format && instanceAt(this.#residents, question.sender)
    if (asker === undefined || asker.agent.fast === true) return null
    // A proposal that is repeated late must not deliver a question whose refusal the turn has seen.
    if (!awaitsAnswer(asker, question)) return 'duplicate'
    return asked !== undefined && closesCycle(this.#residents, asker, asked) ? 'ask-cycle' : null
  }

  #slotOf({ message_id: id, receiver }: Question): string {
    return this.known.slotOf(id, receiver)
  }

  #expectAnswer(question: Message, of: string): void {
    const { sender: by, during } = question
    this.#asked.put(this.#slotOf(question), during === undefined ? of : { of, by, during })
  }

  /** Only the agent that was asked can answer: another one may have guessed the id. */
  #isAnswer({ in_reply_to: question, sender }: Message): boolean {
    if (question === undefined) return false
    const asked = this.#asked.get(this.known.slotOf(question, sender))
    return asked === true || sender === (typeof asked === 'object' ? asked.of : asked)
  }

  #answer(slot: string, message: Message, at: number): void {
    const asked = this.#asked.get(slot)
    if (typeof asked === 'object') this.#giveToTurn(asked.by, asked.during, message, at)
    this.#asked.delete(slot)
    this.answers.put(slot, message)
    this.#tell({ kind: 'answered', at, message })
  }

  /** A busy cluster turns the shelf over sooner than another node takes over the turn that waits. */
  #giveToTurn(address: string, during: string, reply: Message, at: number): void {
    if (recordReply(this.#residents, { address, message: during }, reply, at) !== undefined) {
      this.#tell(changeEventOf({ address }))
      return
    }
    keepAnswer(instanceAt(this.#residents, address)?.mailbox ?? [], {
      message: during,
      key: reply.in_reply_to ?? '',
      value: replyText(reply),
    })
  }

  #instanceFor(message: Message, format: Format): Instance | undefined {
    const target = this.#targetOf(message, format)
    return instanceOf(target?.resident, target?.key)
  }

  #targetOf({ receiver }: Message, format: Format): Target | undefined {
    const { name, key } =
      format === undefined ? { name: receiver, key: undefined } : splitAddress(receiver)
    const resident = isCapability(name) ? this.#mostIdle(name) : this.#residents.get(name)
    return resident && { resident, key }
  }

  /** Of the agents with a capability, the one with the fewest messages. */
  #mostIdle(receiver: string): Resident | undefined {
    const wanted = receiver.slice(capabilityPrefix.length)
    return [...this.#residents.values()]
      .filter(({ agent }) => agent.capabilities.includes(wanted) && agent.wanted === 'running')
      .sort((left, right) => left.mailbox.length - right.mailbox.length)[0]
  }
}

const isTimer = ({ due }: Message, format: Format): boolean =>
  format !== undefined && due !== undefined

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
