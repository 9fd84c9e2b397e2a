import { FastLane } from '../agents/fast.js'
import type { FastPorts } from '../agents/fast.js'
import { CaxtonError, expired, gateClosed } from '../base/errors.js'
import { isCapability, splitAddress } from '../state/address.js'
import { refusalOf } from '../state/admission.js'
import type { Resident } from '../state/agents.js'
import { instancesGate } from '../state/commands.js'
import type { Answer, Command } from '../state/commands.js'
import { invocationId } from '../state/invocations.js'
import type { Question } from '../state/ledger.js'
import type { Message, Refusal } from '../state/types.js'
import type { AnswerBoard } from './answers.js'
import type { Outbox } from './outbox.js'

interface RouterPorts extends Omit<FastPorts, 'answer' | 'forward'> {
  readonly answers: AnswerBoard
  readonly outbox: Outbox
  readonly queuesWrites: boolean
  readonly hasMajority: () => boolean
  readonly propose: (command: Command) => Promise<Answer>
  readonly answerTo: (question: Question, timeoutMs: number) => Promise<Message | null>
}

interface Receipt {
  /** The messages whose ids had been accepted before. */
  readonly repeated?: readonly Message[]
  /** The messages wait on this node's disk. */
  readonly queued?: true
  readonly outbox_id?: number
}

/** Only the question of an agent can close a cycle. */
type ClientRefusal = Exclude<Refusal, 'ask-cycle'>

const askTimeoutMs = 60_000

/** Chooses the way of a message from outside: the log, the outbox of a minority, or straight into a fast agent. */
export class Router {
  readonly #ports: RouterPorts
  readonly #lanes = new WeakMap<Resident, FastLane>()

  constructor(ports: RouterPorts) {
    this.#ports = ports
  }

  /** @param after the id of an earlier message of the conversation, which may wait in the outbox of another node.
   *  @throws the first refusal; what was taken stays taken, and durable messages may be sent again under the same ids. */
  async send(messages: readonly Message[], after?: string): Promise<Receipt> {
    this.#assertArrived(after)
    for (const message of messages) this.#assertAddressable(message)
    const durable = messages.filter((message) => !this.#takeFast(message))
    if (durable.length === 0) return {}
    const { outbox, queuesWrites, hasMajority } = this.#ports
    if (durable.some((message) => outbox.holds(message))) await this.#catchUp()
    // Nothing overtakes what still waits of its conversation.
    if ((queuesWrites && !hasMajority()) || durable.some((message) => outbox.holds(message)))
      return this.#queue(durable)
    try {
      const repeated = await this.#deliver(durable)
      return repeated.length === 0 ? {} : { repeated }
    } catch (error) {
      if (!queuesWrites || (error as CaxtonError).code !== 'ERR_NO_LEADER') throw error
      return this.#queue(durable)
    }
  }

  /** Sends a message that has `ask` set, and waits for its answer.
   *  @throws ERR_NO_ANSWER when none came in time; a durable one can be fetched later under the message's id.
   *    ERR_UNREACHABLE when this node stops first. */
  async ask(message: Message, timeoutMs = askTimeoutMs, after?: string): Promise<Message> {
    this.#assertArrived(after)
    this.#assertAddressable(message)
    if (this.#takeFast(message))
      return this.#checkAnswer(
        message,
        await this.#ports.answers.wait(message, timeoutMs),
        timeoutMs,
      )
    await this.submit(message)
    return this.result(message, timeoutMs)
  }

  /** The first half of `ask`, for a message that goes through the log. */
  submit(message: Message): Promise<unknown> {
    this.#assertAddressable(message)
    return this.#ports.outbox.holds(message) ? this.#queue([message]) : this.#deliver([message])
  }

  /** Waits for the result of an accepted message. @throws as `ask`, and ERR_EXPIRED. */
  async result(question: Question, timeoutMs = askTimeoutMs): Promise<Message> {
    const { answerTo, machine } = this.#ports
    if (machine.post.hasExpired(question))
      throw expired(invocationId({ address: question.receiver, message: question.message_id }))
    return this.#checkAnswer(question, await answerTo(question, timeoutMs), timeoutMs)
  }

  #checkAnswer(message: Question, answer: Message | null, timeoutMs: number): Message {
    const { answers, machine } = this.#ports
    const id = message.message_id
    // An id that was accepted before ids were kept per receiver.
    if (answer !== null && isOfOtherAgent(answer, message))
      throw refused('id-conflict', message.receiver, { message_id: id })
    if (answer !== null) return answer
    if (answers.isClosed) {
      const text = `this node stopped before ${message.receiver} answered`
      const help = `repeat the request at another node with the message_id ${id}`
      throw new CaxtonError('ERR_UNREACHABLE', 503, text, { help })
    }
    const query =
      machine.post.known.slotOf(id, message.receiver) === id
        ? ''
        : `?receiver=${encodeURIComponent(message.receiver)}`
    throw new CaxtonError(
      'ERR_NO_ANSWER',
      504,
      `${message.receiver} has not answered within ${timeoutMs} ms`,
      {
        help: `GET /v1/answers/${id}${query} later, or look at \`caxton agent list\``,
      },
    )
  }

  #assertAddressable({ receiver }: Message): void {
    if (this.#ports.format() !== undefined || splitAddress(receiver).key === undefined) return
    throw gateClosed(`${receiver}: keys need`, instancesGate)
  }

  #assertArrived(id: string | undefined): void {
    const { machine, outbox } = this.#ports
    if (id === undefined || machine.post.known.has(id) || outbox.has(id)) return
    throw new CaxtonError(
      'ERR_OUT_OF_ORDER',
      503,
      `the earlier message ${id} has not reached this node`,
      {
        help: 'send to the node that queued it, or try again when that node has rejoined the cluster',
      },
    )
  }

  /** Timers, and messages for a fast agent that may not run now, wait in its mailbox like any other. */
  #takeFast(message: Message): boolean {
    const { machine, mayRun, measures } = this.#ports
    const resident = machine.residents.get(message.receiver)
    if (resident?.agent.fast !== true || resident.agent.wanted !== 'running') return false
    if (message.due !== undefined || !mayRun()) return false
    const lane = this.#laneOf(resident)
    const refusal = lane.isFull ? 'queue-full' : refusalOf(machine.settings, message, Date.now())
    if (refusal !== null)
      throw refused(refusal, message.receiver, { message_id: message.message_id })
    measures.received.add()
    lane.add(message)
    return true
  }

  #laneOf(resident: Resident): FastLane {
    const known = this.#lanes.get(resident)
    if (known !== undefined) return known
    const lane = new FastLane(resident, {
      ...this.#ports,
      answer: (message) => this.#ports.answers.give(message),
      forward: async (messages) => {
        await this.send(messages).catch((error: unknown) => {
          this.#ports.log(
            resident.agent.name,
            `what it sent was dropped: ${(error as Error).message}`,
          )
        })
      },
    })
    this.#lanes.set(resident, lane)
    return lane
  }

  /** A sender waits for the replay. If it went on queueing, a busy conversation would never leave the outbox. */
  async #catchUp(): Promise<void> {
    const { outbox, machine, hasMajority } = this.#ports
    if (!hasMajority() || machine.settings.has('manual-healing')) return
    // After a replay that fails, the messages are queued behind the others.
    await outbox.replay().catch(() => undefined)
  }

  async #queue(messages: readonly Message[]): Promise<Receipt> {
    const { outbox } = this.#ports
    if (outbox.isFull) throw refused('queue-full', 'the outbox of this node', null)
    return { queued: true, outbox_id: await outbox.add(messages) }
  }

  /** @returns the messages that had been accepted before. */
  async #deliver(messages: readonly Message[]): Promise<Message[]> {
    const answer = await this.#ports.propose({ kind: 'send', at: Date.now(), messages })
    if (answer.kind !== 'sent') return []
    for (const [position, refusal] of answer.refused.entries()) {
      if (refusal === null || refusal === 'duplicate') continue
      const { receiver, message_id } = messages[position] as Message
      throw refused(refusal as ClientRefusal, receiver, { message_id })
    }
    return messages.filter((_, position) => answer.refused[position] === 'duplicate')
  }
}

const isOfOtherAgent = ({ sender }: Message, { receiver }: Question): boolean =>
  sender !== receiver && !isCapability(receiver) && !isCapability(sender)

function refused(refusal: ClientRefusal, receiver: string, details: unknown): CaxtonError {
  const [status, message, help] = refusals[refusal]
  return new CaxtonError(refusal, status, `${receiver}: ${message}`, { help, details })
}

/** What a refusal means to a caller. */
const refusals: Readonly<Record<ClientRefusal, readonly [number, string, string]>> = {
  'agent-not-found': [404, 'there is no such agent', 'see `caxton agent list`'],
  'queue-full': [503, 'its mailbox is full', 'try again, or see `caxton queue stats`'],
  'breaker-open': [503, 'the circuit breaker is open', 'see `caxton circuit-breaker status`'],
  'dead-letters-full': [
    507,
    'its app has reached the limit of dead letters',
    'see `caxton invocation list --status failed`, then run `caxton queue replay` or `caxton queue discard`',
  ],
  shed: [503, 'the cluster sheds load', 'try again later'],
  'id-conflict': [
    409,
    'this message id was used for another receiver',
    'send it under another message_id',
  ],
  duplicate: [409, 'this message id was taken before', 'nothing is to be done'],
}
