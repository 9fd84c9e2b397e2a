/** `checkMachine` for a raw state machine. */
import { createHash } from 'node:crypto'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { isDeepStrictEqual } from 'node:util'

import { queryAnswer, snapshotChunks } from '../apply/machine-output.js'
import { borrowsPayloads } from '../apply/state-machine.js'
import type { MachineFactory, StateMachine } from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import { asIndex, asTerm } from '../base/ids.js'
import { isBytes, payloadBytes } from '../base/values.js'
import type { Payload } from '../base/values.js'
import { overwrittenByte } from '../os/lent-bytes.js'
import { CheckSteps } from './check-steps.js'

/** A raw state machine under test. */
export interface CheckedRawMachine {
  /** Admits and applies a payload. @returns the result of `apply`. @throws (by rejection) what `admit` throws. */
  propose(payload: Payload): Promise<unknown>
  /** @returns the answer of the machine's `query`. */
  query(request: Payload): Promise<Uint8Array>
}

export async function checkRawMachine(
  factory: MachineFactory,
  scenario: (machine: CheckedRawMachine) => unknown,
): Promise<void> {
  const parent = await mkdtemp(path.join(tmpdir(), 'clustor-check-'))
  const machines: StateMachine[] = []
  const create = async (name: string): Promise<StateMachine> => {
    const directory = path.join(parent, name)
    await mkdir(directory)
    const machine = await factory({ partition: 'checked', directory })
    if (machines.includes(machine)) {
      const message = 'the factory returned the same machine twice; each replica needs a new one'
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    machines.push(machine)
    return machine
  }
  const steps = new CheckSteps()
  try {
    const pair = new ReplicaPair(await create('first'), await create('second'), steps)
    await scenario({
      propose: (payload) => pair.propose(payload),
      query: (request) => pair.query(request),
    })
  } finally {
    await steps.finish(async () => {
      for (const machine of machines) if (machine.close?.length === 0) await machine.close()
      await rm(parent, { recursive: true, force: true })
    })
  }
}

/** If the machine borrows, the payloads of the second replica are overwritten as soon as they may be. */
class ReplicaPair {
  readonly #first: StateMachine
  readonly #second: StateMachine
  readonly #steps: CheckSteps
  #index = asIndex(0)

  constructor(first: StateMachine, second: StateMachine, steps: CheckSteps) {
    this.#first = first
    this.#second = second
    this.#steps = steps
  }

  async propose(given: Payload): Promise<unknown> {
    const payload = Buffer.from(payloadBytes(given, 'payload'))
    const outcome = await this.#steps.run(`a proposal of ${payload.length} bytes`, async () => {
      try {
        this.#first.admit?.(Buffer.from(payload), { bytesLeft: Infinity })
      } catch (refusal) {
        return { refusal }
      }
      await this.#lend(payload, (lent) => this.#second.admit?.(lent, { bytesLeft: Infinity }))
      return { result: await this.#apply(payload) }
    })
    if ('refusal' in outcome) throw outcome.refusal
    return outcome.result
  }

  async query(given: Payload): Promise<Uint8Array> {
    const request = Buffer.from(payloadBytes(given, 'request'))
    return this.#steps.run(`a query of ${request.length} bytes`, async () => {
      const ask = async (machine: StateMachine): Promise<Uint8Array> => {
        if (machine.query !== undefined) return queryAnswer(machine.query(Buffer.from(request)))
        throw new ClustorError('ERR_INVALID_ARGUMENT', 'the state machine has no method query')
      }
      const answer = await ask(this.#first)
      this.#assertSame('answer', answer, await ask(this.#second))
      return answer
    })
  }

  async #apply(payload: Buffer): Promise<unknown> {
    const index = (this.#index = asIndex(this.#index + 1))
    const run = async (machine: StateMachine, bytes: Buffer): Promise<unknown> => {
      const results: unknown = await machine.apply([{ index, term: asTerm(1), payload: bytes }])
      if (!Array.isArray(results) || results.length !== 1)
        throw new Error('apply must return an array with one result for each entry')
      const result: unknown = results[0]
      // A node copies bytes, but not those inside an object.
      return isBytes(result) ? Buffer.from(result) : result
    }
    const result = await run(this.#first, Buffer.from(payload))
    this.#assertSame('result', result, await this.#lend(payload, (lent) => run(this.#second, lent)))
    this.#assertSame('state', await this.#digest(this.#first), await this.#digest(this.#second))
    return result
  }

  get #borrows(): boolean {
    return this.#second[borrowsPayloads] === true
  }

  async #lend<Value>(payload: Buffer, use: (lent: Buffer) => Value): Promise<Awaited<Value>> {
    const lent = Buffer.from(payload)
    const value = await use(lent)
    if (this.#borrows) lent.fill(overwrittenByte)
    return value
  }

  /** What replicas of a cluster compare; null if the machine has nothing for that. */
  async #digest(machine: StateMachine): Promise<string | null> {
    const at = { index: this.#index, signal: new AbortController().signal }
    const state =
      machine.stateDigest === undefined ? machine.snapshot?.(at) : await machine.stateDigest(at)
    if (state === undefined || state === null) return null
    const hash = createHash('sha256')
    if (typeof state === 'string' || isBytes(state)) hash.update(state)
    else for await (const chunk of snapshotChunks(state)) hash.update(chunk)
    return hash.digest('hex')
  }

  #assertSame(what: string, first: unknown, second: unknown): void {
    if (isDeepStrictEqual(first, second)) return
    const copy = this.#borrows ? 'copy what you keep of a borrowed payload, and ' : ''
    throw new Error(`two replicas have a different ${what}; ${copy}use nothing but state and input`)
  }
}
