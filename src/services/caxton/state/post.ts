import { addressOf, capabilityPrefix, isCapability, splitAddress } from './address.js'
import { refusalOf } from './admission.js'
import { awaitsAnswer, closesCycle } from './ask-cycles.js'
import { keepAnswer, replyText } from './call-answers.js'
import { causeOf } from './causes.js'
import type { Origin, Target } from './causes.js'
import { isAtLeast } from './commands.js'
import type { Format, LetterFilter, Turn } from './commands.js'
import type { Party } from './dead-letter-shares.js'
import type { Happened } from './events.js'
import { agentsFill, areKeysFull, areTimersFull, fillOf, mayPassOn } from './fill.js'
import {
  appOf,
  cancelTimer,
  consume,
  enqueue,
  fireTimers,
  instanceAt,
  instanceOf,
  openInstance,
  setTimer,
} from './instances.js'
import type { Instance, Resident, Residents } from './instances.js'
import { interruptedCalls, unfinishedReason } from './interrupted-calls.js'
import { askerOf } from './invocation-record.js'
import { InvocationRecords } from './invocation-records.js'
import type { RecordsHead } from './invocation-records.js'
import { changeEventOf, recordReply } from './invocations.js'
import { append } from './journal.js'
import { KnownIds, knownIdsMin } from './known-ids.js'
import type { KnownId } from './known-ids.js'
import type { Ending, Ledger, Lineage, Question } from './ledger.js'
import { legacyUnfinishedReason } from './legacy-cancellation.js'
import { LegacyLedger } from './legacy-ledger.js'
import { hasMadeCalls } from './mailbox.js'
import { migrateToRecords } from './record-migration.js'
import { matchesFilter, needsReplayById, supersedeFailedChildren } from './replays.js'
import { cancelledReason, failureOf, resultOf } from './results.js'
import type { Cause, DeadLetter, History, Message, Refusal, Waiting } from './types.js'

/** The time and the rules of the command that is applied. */
interface Stamp {
  readonly at: number
  readonly format?: Format
}

const notFound = 'agent-not-found'

/** Takes messages to mailboxes, answers to who asked, and keeps what could not be delivered. Part of the replicated state. */
export class Post {
  readonly known = new KnownIds(knownIdsMin)
  /** Empty once there are records. */
  #legacy = new LegacyLedger(this.known)
  #records: InvocationRecords | undefined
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

  /** Present since the entry that started format 4. */
  get records(): InvocationRecords | undefined {
    return this.#records
  }

  get ledger(): Ledger {
    return this.#records ?? this.#legacy
  }

  /** @returns 1 the first time. */
  startRecords(start: { readonly secret: string; readonly at: number }): number {
    if (this.#records !== undefined) return 0
    const earlier = { legacy: this.#legacy, known: this.known, residents: this.#residents }
    this.#records = migrateToRecords(earlier, start)
    this.#legacy = new LegacyLedger(this.known)
    return 1
  }

  /** Whether an instance starts no turns. Its timers and other agents could otherwise add dead letters without end. */
  isPaused({ agent, address }: Instance): boolean {
    return (this.#records?.deadLetterFillFor({ app: agent.app, address }) ?? 0) >= agentsFill
  }

  /** Takes messages from outside, each id once.
   *  @returns for each message why it was not taken, or null. */
  accept(messages: readonly Message[], stamp: Stamp): (Refusal | null)[] {
    return messages.map((message) => {
      const cause = this.#causeOf(message, this.#askingTurnOf(message), stamp)
      const refusal = this.#idRefusal(message, stamp.format) ?? this.#refusal(message, stamp, cause)
      if (refusal !== null) return refusal
      this.#deliver(message, stamp, { ...this.#remember(message, stamp.format), cause })
      return null
    })
  }

  /** Takes messages that were accepted before. @returns how many cannot be delivered and are dead letters. */
  replay(messages: readonly Message[], stamp: Stamp): number {
    let buried = 0
    for (const message of messages) {
      const refusal = this.#idRefusal(message, stamp.format)
      if (refusal === 'duplicate') continue
      const lineage = this.#remember(message, stamp.format)
      if (refusal !== null || this.#targetOf(message, stamp.format) === undefined) buried += 1
      if (refusal === null) this.#deliver(message, stamp, lineage)
      else this.#buryUndelivered(message, refusal, { ...lineage, at: stamp.at })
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
      return isFull && this.ledger.questionOf(message) === undefined
    })
    if (first === undefined) return null
    const receiver = this.#instanceFor(first, format) as Instance
    const passes =
      second === undefined &&
      !isTimer(first, format) &&
      mayPassOn([sender, consumed], [receiver, first], format)
    return passes ? null : first.receiver
  }

  /** Ends the invocation of a turn that has succeeded, and delivers what it sent. */
  complete(instance: Instance, waiting: Waiting, turn: Turn, stamp: Stamp): void {
    supersedeFailedChildren(waiting, this.#records)
    const { message, signals } = waiting
    const { at } = stamp
    const parent = { address: instance.address, message: message.message_id }
    const origin = { sender: instance, handled: message }
    for (const id of turn.cancels ?? []) this.#cancelTimer(instance, id, at)
    const reply = turn.sends.find((sent) => sent.in_reply_to === message.message_id)
    for (const sent of turn.sends) {
      if (!this.#isForAbsentClient(sent, message, stamp))
        this.#deliver(sent, stamp, { parent, cause: this.#causeOf(sent, origin, stamp) })
      else if (sent !== reply) this.#tell({ kind: 'dead', at, message: sent, reason: notFound })
    }
    const result = message.ask === true ? undefined : (reply ?? resultOf(message, turn.result))
    this.#end(message, { status: 'completed', at, reply: result, signals })
  }

  /** Moves the timers that are due into the mailbox. @returns how many. */
  fire(instance: Instance, at: number): number {
    const { address, agent, key } = instance
    const due = fireTimers(instance, at)
    for (const message of due) {
      this.#records?.open(message, { address, app: agent.app, at, cause: message.cause })
      this.#tell({ kind: 'mail', agent: agent.name, key })
    }
    if (due.some(({ cause }) => this.#isCausePaused(cause))) this.#turnAwayPaused(instance, at)
    return due.length
  }

  /** Keeps a message that has no effect, and tells who waits for its answer. */
  bury(given: Omit<DeadLetter, 'reason' | 'at'>, reason: string, at: number): void {
    const { message, answers, journal, signals, wasCancelled, expires } = given
    const address = journal && given.address
    const letter = {
      message,
      reason,
      at,
      answers,
      journal,
      signals,
      address,
      wasCancelled,
      ...(expires && { expires }),
    }
    supersedeFailedChildren(given, this.#records)
    const told = wasCancelled === true ? cancelledReason : reason
    this.#fail(message, told, { status: 'failed', at, signals, letter })
  }

  /** Keeps the message of a turn that has had its last try. */
  buryFailed(
    instance: Instance,
    given: Omit<DeadLetter, 'reason' | 'at'>,
    reason: string,
    at: number,
  ): void {
    const cause = this.#records?.get(given.message)?.cause
    this.bury({ ...given, address: instance.address }, reason, at)
    if (this.#isCausePaused(cause)) this.#turnAwayPaused(instance, at)
  }

  /** Ends a cancelled invocation without a dead letter, so that no replay brings it back. */
  drop({ message, signals, journal }: Waiting, at: number): void {
    supersedeFailedChildren({ journal, cancelledAt: at }, this.#records)
    const interrupted = [...new Set(interruptedCalls(journal).map(({ call }) => call.target))]
    this.#fail(message, cancelledReason, { status: 'cancelled', at, signals, interrupted })
  }

  /** Ends a cancelled turn that has not returned. It is kept for an operator if its effects may remain. */
  endCancelled({ address }: Instance, waiting: Waiting, { at, format }: Stamp): void {
    const reasonOf = isAtLeast(format, 5) ? unfinishedReason : legacyUnfinishedReason
    const reason = this.#records && reasonOf(waiting.journal)
    if (reason === undefined) this.drop(waiting, at)
    else this.bury({ ...waiting, address, wasCancelled: true }, reason, at)
  }

  /** Makes dead letters of the messages and timers of an instance that was removed. */
  buryAll(instance: Instance, stamp: Stamp): void {
    const { at, format } = stamp
    while (instance.mailbox.length > 0) {
      const waiting = consume(instance, 0)
      if (waiting.cancelledAt === undefined)
        this.bury({ ...waiting, address: instance.address }, 'agent-removed', at)
      else if (isAtLeast(format, 5)) this.endCancelled(instance, waiting, stamp)
      else this.drop(waiting, at)
    }
    for (const { cause, ...message } of instance.timers?.all() ?? [])
      this.#buryUndelivered(message, 'agent-removed', { at, cause, app: instance.agent.app })
  }

  /** Dead letters go back to their receivers. */
  revive(which: Stamp & LetterFilter): number {
    const letters = this.ledger.takeDeadLetters(
      (letter) =>
        matchesFilter(which, letter, this.#records) &&
        (which.id !== undefined || !needsReplayById(letter, this.#records)) &&
        this.#targetOf(letter.message, which.format) !== undefined,
    )
    let count = 0
    for (const [{ message, answers, journal, signals }, lineage] of letters) {
      // It must not replace a timer that was set under its id meanwhile.
      const revived = message.timer === undefined ? message : { ...message, timer: undefined }
      const reopened = journal && (append(journal, [{ kind: 'replay', at: which.at }]) ?? journal)
      this.#deliver(revived, which, lineage, { answers, journal: reopened, signals })
      count += 1
    }
    this.#tell({ kind: 'changed', what: 'dead-letters' })
    return count
  }

  /** Gives dead letters up. A command that is applied again spares those that have failed since. */
  discard(which: Stamp & LetterFilter): number {
    const matches = (letter: DeadLetter): boolean =>
      (letter.at <= which.at || which.id !== undefined) &&
      matchesFilter(which, letter, this.#records)
    this.#tell({ kind: 'changed', what: 'dead-letters' })
    return this.#records?.discard(matches, which.at) ?? 0
  }

  /** The kept result of a message. */
  answerTo(question: Question): Message | undefined {
    const answer = this.ledger.replyTo(question.message_id, question.receiver)
    if (answer === undefined || this.#records !== undefined) return answer
    return this.isAnswerTo(question, answer) ? answer : undefined
  }

  /** Whether a message was accepted, and its record is no longer kept. */
  hasExpired({ message_id: id, receiver }: Question): boolean {
    return (
      this.#records !== undefined &&
      this.#records.find({ address: receiver, message: id }) === undefined &&
      this.known.has(id, receiver)
    )
  }

  /** Whether an answer with the right `in_reply_to` is not meant for the same id at another receiver. */
  isAnswerTo({ message_id: id, receiver }: Question, { sender }: Message): boolean {
    return (
      sender === receiver || isCapability(receiver) || this.known.firstReceiverOf(id) === undefined
    )
  }

  save(): unknown[] {
    const saved = [...this.#legacy.save(), this.known.save()]
    return this.#records === undefined ? saved : [...saved, this.#records.saveHead()]
  }

  load(saved: unknown[]): void {
    const [known, head] = saved.slice(3) as [KnownId[][], RecordsHead?]
    this.#legacy = new LegacyLedger(this.known, saved.slice(0, 3) as [string, string][][])
    this.#records = head && new InvocationRecords(head)
    this.known.load(known)
  }

  /** @param history of a dead letter. */
  #deliver(message: Message, { at, format }: Stamp, lineage: Lineage, history?: History): void {
    const question = this.ledger.questionOf(message)
    if (question !== undefined) {
      this.#answer(question, message, at)
      return
    }
    const { parent, generation, cause } = lineage
    const target = this.#targetOf(message, format)
    const instance = target && openInstance(target.resident, target.key)
    const isDelayed =
      isTimer(message, format) && (history?.answers ?? history?.journal) === undefined
    if (instance !== undefined && isDelayed) {
      if (message.timer !== undefined) this.#cancelTimer(instance, message.timer, at)
      setTimer(instance, cause === undefined ? message : { ...message, cause })
      this.#tell({ kind: 'timer', agent: instance.agent.name, key: instance.key })
      return
    }
    const app = instance?.agent.app ?? this.#appOf(message)
    this.ledger.open(message, { address: instance?.address, app, at, parent, generation, cause })
    if (instance === undefined) {
      this.bury({ message }, notFound, at)
      return
    }
    enqueue(instance, { message, at, tries: 0, notBefore: message.due ?? 0, ...history })
    this.#tell({ kind: 'mail', agent: instance.agent.name, key: instance.key })
    if (history === undefined && this.#isCausePaused(cause)) this.#turnAwayPaused(instance, at)
  }

  #causeOf(message: Message, origin: Origin | undefined, { format }: Stamp): Cause | undefined {
    if (origin === undefined || !isAtLeast(format, 6)) return undefined
    return causeOf(origin, this.#targetOf(message, format), this.#records)
  }

  #askingTurnOf({ sender: address, during }: Message): Origin | undefined {
    const sender = during === undefined ? undefined : instanceAt(this.#residents, address)
    const handled = sender?.mailbox.find(({ message }) => message.message_id === during)?.message
    return sender && handled && { sender, handled }
  }

  /** Makes dead letters of the messages that paused keys have caused. If they ran, their journals would add to the letters without
   *  bound; if they waited, they would fill a mailbox that other keys need. */
  #turnAwayPaused(instance: Instance, at: number): void {
    if (this.isPaused(instance)) return
    const refused = instance.mailbox.filter(
      (waiting) =>
        waiting.message.message_id !== instance.begun &&
        !hasMadeCalls(waiting) &&
        this.#isCausePaused(this.#records?.get(waiting.message)?.cause),
    )
    for (const waiting of refused) {
      consume(instance, instance.mailbox.indexOf(waiting))
      this.bury(waiting, 'dead-letters-full', at)
    }
    if (refused.length > 0) this.#tell(changeEventOf(instance))
  }

  #isCausePaused(cause: Cause | undefined): boolean {
    if (cause === undefined) return false
    const party = { app: cause.app, address: addressOf('', cause.key) }
    return (this.#records?.deadLetterFillFor(party) ?? 0) >= agentsFill
  }

  /** A client has no mailbox, so no replay could deliver such a message, and it must not use up the app's dead letters. */
  #isForAbsentClient(sent: Message, handled: Message, { format }: Stamp): boolean {
    return (
      sent.receiver === handled.sender &&
      this.ledger.questionOf(sent) === undefined &&
      this.#records?.get(handled)?.generation !== undefined &&
      this.#targetOf(sent, format) === undefined
    )
  }

  #cancelTimer(instance: Instance, id: string, at: number): void {
    const message = cancelTimer(instance, id)?.message
    if (message !== undefined)
      this.#end(message, { status: 'cancelled', at, reply: failureOf(message, cancelledReason) })
  }

  #buryUndelivered(
    message: Message,
    reason: string,
    arrival: Lineage & { readonly at: number; readonly app?: string },
  ): void {
    this.#records?.open(message, { address: undefined, app: this.#appOf(message), ...arrival })
    this.bury({ message }, reason, arrival.at)
  }

  #fail(message: Message, reason: string, ending: Ending): void {
    const reply = failureOf(message, reason)
    this.#tell({ kind: 'dead', at: ending.at, message, reason })
    if (this.ledger.isOpen(message)) this.#answer(message, reply, ending.at)
    this.#end(message, { ...ending, reply })
  }

  #end(message: Message, ending: Ending): void {
    this.ledger.end(message, ending)
    if (this.#records !== undefined && ending.reply !== undefined)
      this.#tell({ kind: 'result', message: ending.reply })
  }

  #appOf({ receiver, sender }: Message): string {
    return appOf(this.#residents, receiver) ?? appOf(this.#residents, sender) ?? ''
  }

  #idRefusal(message: Message, format: Format): Refusal | null {
    const { message_id: id, receiver } = message
    // A long wait or a dead letter can outlast the remembered ids.
    if (this.#records?.get(message) !== undefined) return 'duplicate'
    if (format === undefined) return this.known.has(id) ? 'duplicate' : null
    if (this.known.has(id, receiver)) return 'duplicate'
    const first = this.known.firstReceiverOf(id)
    // A capability may stand for the agent that had the id before, or for another one.
    return first !== undefined && (isCapability(first) || isCapability(receiver))
      ? 'id-conflict'
      : null
  }

  #remember(message: Message, format: Format): Lineage {
    const { message_id: id, receiver, during, alias } = message
    if (alias !== undefined && !this.known.has(alias, receiver)) {
      this.known.add(alias, receiver)
      this.#records?.countAccepted()
    }
    const isUnique = format === undefined || (during !== undefined && !this.known.has(id))
    this.known.add(id, isUnique ? undefined : receiver)
    const generation = this.#records?.countAccepted()
    return during === undefined ? { generation } : { parent: askerOf(message) }
  }

  #refusal(message: Message, { at, format }: Stamp, cause: Cause | undefined): Refusal | null {
    const target = this.#targetOf(message, format)
    if (target === undefined) return 'agent-not-found'
    const instance = instanceOf(target.resident, target.key)
    // The question of an agent belongs to work that was accepted before, which no brake refuses.
    const isInternal = message.during !== undefined
    const refusal = isInternal
      ? this.#questionRefusal(message, instance, format)
      : refusalOf(this.#settings, message, at)
    if (refusal !== null) return refusal
    if (this.#hasTooManyDeadLetters(target, message, { format, cause })) return 'dead-letters-full'
    if (!isInternal && target.key !== undefined && areKeysFull(target.resident)) return 'queue-full'
    if (instance === undefined) return null
    const isFull = isTimer(message, format)
      ? areTimersFull(instance)
      : fillOf(instance, format) >= (isInternal ? agentsFill : 1)
    return isFull ? 'queue-full' : null
  }

  /** A failing key also refuses the questions of healthy agents. They serve other keys too, and would hang once it is paused. */
  #hasTooManyDeadLetters(
    { resident, key }: Target,
    { during, sender }: Message,
    { format, cause }: { readonly format: Format; readonly cause: Cause | undefined },
  ): boolean {
    const { app, name } = resident.agent
    const records = this.#records
    if (records === undefined || records.deadLetterFill(app) < 1) return false
    if (!isAtLeast(format, 5)) return during === undefined
    const isFull = (party: Party): boolean => records.deadLetterFillFor(party) >= 1
    const receiver = { app, address: addressOf(name, key) }
    if (during === undefined) return isFull(receiver)
    return (
      key !== undefined &&
      !isFull({ app, address: sender }) &&
      (isFull(receiver) || isFull({ ...receiver, cause, isAsk: true }))
    )
  }

  #questionRefusal(question: Message, asked: Instance | undefined, format: Format): Refusal | null {
    const asker = format && instanceAt(this.#residents, question.sender)
    if (asker === undefined || asker.agent.fast === true) return null
    // A proposal that is repeated late must not deliver a question whose refusal the turn has seen.
    if (!awaitsAnswer(asker, question)) return 'duplicate'
    return asked !== undefined && closesCycle(this.#residents, asker, asked) ? 'ask-cycle' : null
  }

  #answer(question: Question, message: Message, at: number): void {
    const asker = this.ledger.answer(question, message)
    if (asker !== undefined) this.#giveToTurn(asker.address, asker.message, message, at)
    this.#tell({ kind: 'answered', at, message })
  }

  /** A busy cluster evicts a reply sooner than another node takes over the turn that waits. */
  #giveToTurn(address: string, during: string, reply: Message, at: number): void {
    const stamp = { at, hasRecords: this.#records !== undefined }
    if (recordReply(this.#residents, { address, message: during }, reply, stamp) !== undefined) {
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
