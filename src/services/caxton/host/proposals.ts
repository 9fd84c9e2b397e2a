import { randomBytes, randomUUID } from 'node:crypto'
import { ClustorError } from 'clustor'
import type { LogIndex, Partition } from 'clustor'
import { isAtLeast } from '../state/commands.js'
import type { Answer, CodePart, Command, Format } from '../state/commands.js'
import { decodeAnswers, encodeCode, encodeEntry, writeCommand } from '../state/codec.js'
import { ownPayloads } from '../state/own-entries.js'
import { pieceCharacters, splitCommand } from '../state/pieces.js'
import type { AgentMachine } from '../state/machine.js'
import type { RelayedCode } from '../base/error-codes.js'
import { CaxtonError, noLeader } from '../base/errors.js'
import type { Peers } from '../network/peers.js'

/** The answers to an entry, with its index: a read there sees the change. */
export interface Proposed {
  readonly index: LogIndex
  readonly answers: readonly Answer[]
}

/** What a leader tells a node that forwarded payloads: one for each. */
export type Forwarded =
  | Proposed
  | { readonly leader: string | null }
  | { readonly code: string; readonly message: string }

interface Waiting {
  readonly payload: Buffer
  readonly since: number
  readonly resolve: (proposed: Proposed) => void
  readonly reject: (error: unknown) => void
}

interface Gathered {
  readonly text: string
  readonly resolve: (answer: Answer) => void
  readonly reject: (error: unknown) => void
}

const entryCharactersMax = 64 * 1024
const pauseMs = 50
const pieceTriesMax = 3
const batchBytesMax = 4 * 1024 * 1024

/** Brings commands to the leader, wherever it is. A command whose fate is unknown is proposed again: each of them has its effect
 *  once however often it is applied. Commands reach the log in the order of the calls while the leader stays. */
export class Proposals {
  readonly #partition: Partition<AgentMachine>
  readonly #peers: Peers
  readonly #timeoutMs: number
  readonly #format: () => Format
  #queue: Waiting[] = []
  #forwarding = false
  #hasStartedRecords = false
  #gathered: Gathered[] = []
  #gatheredCharacters = 0

  constructor(
    partition: Partition<AgentMachine>,
    peers: Peers,
    timeoutMs: number,
    format: () => Format,
  ) {
    this.#format = format
    this.#partition = partition
    this.#peers = peers
    this.#timeoutMs = timeoutMs
  }

  /** The commands of one turn of the event loop share an entry.
   *  @throws ERR_NO_LEADER when no majority took it in time; it may still take effect. */
  propose(command: Command): Promise<Answer> {
    this.#startRecords()
    const text = this.#write(command)
    if (text.length > pieceCharacters) return this.#inPieces(text)
    return new Promise((resolve, reject) => {
      if (this.#gatheredCharacters + text.length > entryCharactersMax) this.#flush()
      this.#gatheredCharacters += text.length
      if (this.#gathered.push({ text, resolve, reject }) === 1) setImmediate(() => this.#flush())
    })
  }

  /** As `propose`, in an entry of its own. */
  proposeAlone(command: Command): Promise<Proposed> {
    this.#startRecords()
    this.#flush()
    return this.#send(encodeEntry([this.#write(command)]))
  }

  storeCode(part: CodePart): Promise<Proposed> {
    return this.#send(encodeCode(part))
  }

  /** As `propose`, and resolves only when this node shows the change. */
  async settle(command: Command): Promise<Answer> {
    const { index, answers } = await this.proposeAlone(command)
    await this.#partition.readAt(index, () => 0)
    return answers[0] as Answer
  }

  /** Proposes what another node forwarded, in its order. */
  serve(payloads: readonly Buffer[]): Promise<Forwarded[]> {
    return Promise.all(
      payloads.map(async (payload) => {
        try {
          return await this.#here(payload)
        } catch (error) {
          if (!mayRetry(error)) return refusalOf(error)
          return { leader: leaderOf(error) }
        }
      }),
    )
  }

  /** Goes ahead of this node's first command after the gate of format 4 has opened. */
  #startRecords(): void {
    if (this.#hasStartedRecords || !isAtLeast(this.#format(), 4)) return
    this.#hasStartedRecords = true
    const secret = randomBytes(16).toString('hex')
    this.proposeAlone({ kind: 'start-records', format: 4, at: Date.now(), secret }).catch(() => {
      this.#hasStartedRecords = false
    })
  }

  /** A turn comes with the format under which it was computed. */
  #write(command: Command): string {
    switch (command.kind) {
      case 'send':
      case 'replay':
      case 'revive':
      case 'deploy':
      case 'remove':
        return writeCommand({ ...command, format: this.#format() })
      default:
        return writeCommand(command)
    }
  }

  /** No piece tells the outcome when the answer to the completing one was lost, or earlier ones were evicted. */
  async #inPieces(text: string): Promise<Answer> {
    const pieces = splitCommand(randomUUID(), text)
    for (let tries = 0; tries < pieceTriesMax; tries += 1) {
      const proposed = await Promise.all(pieces.map((piece) => this.proposeAlone(piece)))
      const answer = proposed
        .flatMap(({ answers }) => answers)
        .find(({ kind }) => kind !== 'incomplete')
      if (answer !== undefined) return answer
    }
    throw new CaxtonError('ERR_BUSY', 503, 'too many large messages are under way', {
      help: 'send it again under the same message_id',
    })
  }

  #flush(): void {
    const gathered = this.#gathered
    if (gathered.length === 0) return
    this.#gathered = []
    this.#gatheredCharacters = 0
    this.#send(encodeEntry(gathered.map(({ text }) => text))).then(
      ({ answers }) =>
        gathered.forEach(({ resolve }, position) => resolve(answers[position] as Answer)),
      (error: unknown) => gathered.forEach(({ reject }) => reject(error)),
    )
  }

  #send(payload: Buffer): Promise<Proposed> {
    return new Promise((resolve, reject) => {
      this.#dispatch({ payload, since: performance.now(), resolve, reject })
    })
  }

  #dispatch(waiting: Waiting): void {
    if (this.#forwarding || this.#queue.length > 0) {
      this.#queue.push(waiting)
      return
    }
    this.#here(waiting.payload).then(waiting.resolve, (error: unknown) => {
      if (!mayRetry(error)) {
        waiting.reject(error)
        return
      }
      this.#queue.push(waiting)
      this.#forward(leaderOf(error))
    })
  }

  async #here(payload: Buffer): Promise<Proposed> {
    ownPayloads.add(payload)
    const { index, result } = await this.#partition.propose(payload)
    return { index, answers: decodeAnswers(result as Uint8Array) }
  }

  /** One batch at a time, so that nothing overtakes; what comes meanwhile is the next batch. */
  #forward(leader: string | null): void {
    if (this.#forwarding) return
    this.#forwarding = true
    this.#forwardAll(leader).catch((error: unknown) => {
      this.#forwarding = false
      for (const { reject } of this.#queue.splice(0)) reject(error)
    })
  }

  async #forwardAll(known: string | null): Promise<void> {
    let leader = known
    while (this.#queue.length > 0) {
      this.#dropOverdue()
      const batch = this.#takeBatch()
      const answers = await this.#deliver(leader, batch)
      const left = batch.filter((waiting, position) => {
        const answer = answers?.[position]
        if (answer === undefined || 'leader' in answer) return true
        if ('answers' in answer) waiting.resolve(answer)
        else waiting.reject(new CaxtonError(answer.code as RelayedCode, 400, answer.message))
        return false
      })
      this.#queue.unshift(...left)
      if (left.length === 0) continue
      await new Promise((resolve) => setTimeout(resolve, pauseMs))
      leader = this.#partition.status().leader
    }
    // In the same step as the last look at the queue, so that nothing is left in it.
    this.#forwarding = false
  }

  /** @returns null when nobody answered. */
  async #deliver(leader: string | null, batch: readonly Waiting[]): Promise<Forwarded[] | null> {
    if (leader === null) return null
    if (leader === this.#peers.self) return this.serve(batch.map(({ payload }) => payload))
    const payloads = batch.map(({ payload }) => payload.toString('latin1'))
    return this.#peers.call<Forwarded[]>(leader, 'propose', { payloads }).catch(() => null)
  }

  #takeBatch(): Waiting[] {
    let bytes = 0
    const end = this.#queue.findIndex(({ payload }, position) => {
      bytes += payload.length
      return position > 0 && bytes > batchBytesMax
    })
    return this.#queue.splice(0, end < 0 ? this.#queue.length : end)
  }

  #dropOverdue(): void {
    const now = performance.now()
    this.#queue = this.#queue.filter(({ since, reject }) => {
      const isOverdue = now - since > this.#timeoutMs
      if (isOverdue) reject(noLeader(now - since))
      return !isOverdue
    })
  }
}

/** Whether the same command may succeed later or elsewhere. */
function mayRetry(error: unknown): boolean {
  return error instanceof ClustorError && (error.retryable || error.outcome === 'unknown')
}

/** The leader that a refusal names. */
function leaderOf(error: unknown): string | null {
  const { leader } = (error as ClustorError).fields as { leader?: string | null }
  return leader ?? null
}

function refusalOf(error: unknown): Forwarded {
  const { code, message } = error as { code?: string; message: string }
  return { code: code ?? 'ERR_INTERNAL', message }
}
