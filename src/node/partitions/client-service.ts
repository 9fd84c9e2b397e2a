import { queryAnswer } from '../../apply/machine-output.js'
import { jsonOf } from '../../apply/result.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { areDifferentHistories, historyMismatch } from '../../base/history.js'
import type { PartitionHistory } from '../../base/history.js'
import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { notLeader } from '../../replica/not-leader.js'
import type { ProposeResult } from '../../replica/proposals.js'
import type { ProposeOptions, Replica } from '../../replica/replica.js'
import type {
  Consistency,
  Operation,
  PartitionService,
  Proposer,
  Reply,
  RequestStamp,
  Subscriber,
  SubscriptionEntry,
} from '../../transport/client-service.js'
import { plainStatus } from '../node-status.js'
import { CursorCheck } from './cursor-check.js'
import { SessionGate } from './session-gate.js'

const noBytes = new Uint8Array(0)

/** One partition as remote clients see it. */
export class ReplicaService implements PartitionService {
  readonly machine: string | null
  readonly #replica: Replica
  readonly #sessions: SessionGate
  readonly #cursors: CursorCheck

  constructor(replica: Replica) {
    this.#replica = replica
    this.#sessions = new SessionGate(replica)
    this.#cursors = new CursorCheck(replica)
    this.machine = replica.status().machine
  }

  history(): PartitionHistory | null {
    return this.#replica.history()
  }

  historyRefusal(expected: PartitionHistory): ClustorError | null {
    const { name, subscriptions } = this.#replica
    const current = this.history()
    if (current === null || !areDifferentHistories(expected, current)) return null
    const isOlder = (current.created - expected.created || current.epoch - expected.epoch) < 0
    if (!isOlder || subscriptions.hasLeader) return historyMismatch(name, expected, current)
    // The client is right, and this node has not heard of the change yet.
    const message = `this node holds an earlier history of partition ${name}; use another node`
    return new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition: name } })
  }

  propose(
    payload: Uint8Array,
    stamp: RequestStamp | null,
    reply: Reply,
    { owner, tenant }: Proposer,
  ): void {
    const propose = (): void => this.#propose(payload, { session: stamp, tenant }, reply)
    if (stamp === null || owner === null) propose()
    else this.#sessions.enter({ stamp, owner, propose, refuse: (error) => reply.fail(error) })
  }

  #propose(payload: Uint8Array, options: ProposeOptions, reply: Reply): void {
    this.#replica.propose(payload, options).then(
      (result) => {
        answerProposal(result, reply)
      },
      (error: unknown) => {
        reply.fail(error)
      },
    )
  }

  openSession(reply: Reply, owner: string | null = null): void {
    this.#replica.openSession({ owner }).then(
      ({ id }) => {
        reply.answer(id, noBytes)
      },
      (error: unknown) => {
        reply.fail(error)
      },
    )
  }

  query(request: Uint8Array, consistency: Consistency, reply: Reply): void {
    const ask = (machine: StateMachine): Uint8Array | Promise<Uint8Array> =>
      answer(machine, request)
    if (consistency === 'linearizable') this.#queryLinearizable(ask, reply)
    else this.#queryLocal(ask, reply)
  }

  async *subscribe(
    fromIndex: LogIndex,
    signal: AbortSignal,
    pace: () => Promise<void>,
    { knowsHistories, history }: Subscriber,
  ): AsyncGenerator<readonly SubscriptionEntry[], void> {
    if (!knowsHistories) await this.#cursors.assertWithinLog(fromIndex, signal)
    const start = { from: fromIndex, history: history ?? undefined, signal }
    yield* this.#replica.subscriptions.remote(start, pace)
  }

  async operate({ operation }: Operation): Promise<unknown> {
    const run = Object.hasOwn(replicaOperations, operation)
      ? replicaOperations[operation]
      : undefined
    if (run !== undefined) return run(this.#replica)
    const known = Object.keys(replicaOperations).join(', ')
    const message = `there is no operation "${operation}"; there are ${known}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }

  status(replica: 'any' | 'leader' = 'any'): unknown {
    const status = this.#replica.status()
    if (replica === 'leader' && status.role !== 'leader') throw notLeader(null, status.term)
    return plainStatus(status)
  }

  #queryLinearizable(ask: Ask, reply: Reply): void {
    let appliedIndex = asIndex(0)
    const read = this.#replica.read((machine, index) => {
      if (reply.isClogged === true) throw clogged
      appliedIndex = index
      return ask(machine)
    })
    read.then(
      (bytes) => {
        reply.answer(appliedIndex, bytes)
      },
      (error: unknown) => {
        reply.fail(error)
      },
    )
  }

  #queryLocal(ask: Ask, reply: Reply): void {
    try {
      const { value, appliedIndex } = this.#replica.readLocal(ask)
      if (value instanceof Uint8Array) {
        reply.answer(appliedIndex, value)
        return
      }
      value.then(
        (bytes) => {
          reply.answer(appliedIndex, bytes)
        },
        (error: unknown) => {
          reply.fail(error)
        },
      )
    } catch (error) {
      reply.fail(error)
    }
  }
}

/** What operators ask of one replica; docs/reference/client-protocol.md says what each does. */
export const replicaOperations: Readonly<
  Record<string, (replica: Pick<Replica, 'snapshots'>) => Promise<unknown>>
> = {
  snapshot: ({ snapshots }) => snapshots.create(),
  snapshots: ({ snapshots }) => snapshots.list(),
  'verify-snapshots': ({ snapshots }) => snapshots.verify(),
  backup: ({ snapshots }) => snapshots.backUp(),
  compact: ({ snapshots }) => snapshots.compact(),
}

type Ask = (machine: StateMachine) => Uint8Array | Promise<Uint8Array>

function answer(machine: StateMachine, request: Uint8Array): Uint8Array | Promise<Uint8Array> {
  if (machine.query !== undefined) return queryAnswer(machine.query(request))
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    'the state machine of this partition takes no queries',
  )
}

function answerProposal({ index, result }: ProposeResult, reply: Reply): void {
  const bytes = bytesOfResult(result)
  if (bytes === null) reply.fail(cannotTravel(index))
  else reply.answer(index, bytes)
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
