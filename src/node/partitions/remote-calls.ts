/** Turns the results of proposals and reads into the responses of remote clients. */
import { queryAnswer } from '../../apply/machine-output.js'
import { jsonOf } from '../../apply/result.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import type { ProposalWaiter, ProposeResult } from '../../replica/proposals/proposals.js'
import type { LocalRead } from '../../replica/reads/read-gate.js'
import type { ReadBatch } from '../../replica/reads/reader.js'
import type { Replies } from '../../transport/wire/client-service.js'
import { isParked } from '../../apply/parked-polls.js'
import { timeCall } from '../../apply/call-table.js'
import { typedKind } from '../../machine/entries/entries.js'

const noBytes = new Uint8Array(0)

/** Waits for a batch of proposals of a remote client. */
export class RemoteWaiter implements ProposalWaiter {
  readonly #replies: Replies

  constructor(replies: Replies) {
    this.#replies = replies
  }

  resolve({ index, result }: ProposeResult, position: number): void {
    const bytes = bytesOfResult(result)
    if (bytes === null) this.#replies.fail(position, cannotTravel(index))
    else this.#replies.answer(position, index, bytes)
  }

  resolveBytes(position: number, index: LogIndex, bytes: Buffer, start: number, end: number): void {
    this.#replies.answerRange(position, index, bytes, start, end)
  }

  reject(error: ClustorError, position: number): void {
    this.#replies.fail(position, error)
  }
}

/** A batch of linearizable queries of a remote client. */
export class RemoteReads implements ReadBatch<StateMachine, Uint8Array> {
  readonly count: number
  readonly #requests: readonly Uint8Array[]
  readonly #replies: Replies
  #hasParked = false

  constructor(requests: readonly Uint8Array[], replies: Replies) {
    this.count = requests.length
    this.#requests = requests
    this.#replies = replies
  }

  query(machine: StateMachine, position: number): Uint8Array | Promise<Uint8Array> {
    if (this.#replies.isClogged === true) throw clogged
    const value = answer(machine, this.#requests[position] ?? noBytes)
    if (isParked(value)) {
      this.#hasParked = true
      this.#replies.park?.(position)
    }
    return value
  }

  resolve({ value, appliedIndex }: LocalRead<Uint8Array>, position: number): void {
    // Thousands of parked polls may get a large answer at once.
    if (this.#hasParked && this.#replies.isClogged === true) this.#replies.fail(position, clogged)
    else this.#replies.answer(position, appliedIndex, value)
  }

  reject(error: unknown, position: number): void {
    this.#replies.fail(position, error)
  }
}

/** The state machine's answer to a query of a remote client. */
export function answer(
  machine: StateMachine,
  request: Uint8Array,
): Uint8Array | Promise<Uint8Array> {
  if (machine.query !== undefined) {
    // A typed machine times its queries by name, and those of the key-value store are short.
    const isBuiltIn = machine.kind === typedKind || machine.kind === 'key-value'
    const value = isBuiltIn
      ? machine.query(request)
      : timeCall(machine, 'method', 'query', () => machine.query?.(request))
    return isParked(value) ? value : queryAnswer(value)
  }
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    'the state machine of this partition takes no queries',
  )
}

function bytesOfResult(result: unknown): Uint8Array | null {
  if (result instanceof Uint8Array) return result
  if (result === undefined || result === null) return noBytes
  const text = jsonOf(result)
  return text === null ? null : Buffer.from(text)
}

const cannotTravel = (index: LogIndex): ClustorError =>
  new ClustorError(
    'ERR_RESULT_GONE',
    `the proposal was applied at index ${index}, but its result cannot be sent: it is neither bytes nor JSON-serializable`,
    { outcome: 'unknown', fields: { appliedIndex: index } },
  )

/** One for all: such refusals come by the thousand. */
const clogged = new ClustorError(
  'ERR_BUSY',
  'this client has too many unread responses; send fewer reads at a time',
)
