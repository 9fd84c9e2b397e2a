import { Readable } from 'node:stream'
import { inspect, isDeepStrictEqual } from 'node:util'

import { ClustorError, messageOf } from '../base/errors.js'
import { asIndex, asTerm } from '../base/ids.js'
import { invalidArgument } from '../base/values.js'
import { checkedCode } from '../machine/definition.js'
import { decodeEntry, decodeQuery, encodeActivation, stampEntry } from '../machine/entries.js'
import type { CommandCall } from '../machine/entries.js'
import { createHandle } from '../machine/handle.js'
import type { AnyDefinition, MachineHandle } from '../machine/handle.js'
import { offerOf } from '../machine/machine-code.js'
import type { MachineCode } from '../machine/machine-code.js'
import { decodeReply } from '../machine/replies.js'
import { packTokens } from '../machine/tokens.js'
import { TypedMachine } from '../machine/typed-machine.js'
import { writeValue } from '../machine/value-writer.js'
import { watchAmbientInput, withoutAmbientInput } from './ambient-input.js'

/** A machine under test: the calls of a real partition, and these. */
export interface CheckedMachine<
  Definition extends AnyDefinition,
> extends MachineHandle<Definition> {
  /** Moves `context.now` forward. It begins at 2000-01-01T00:00:00Z and otherwise stands still. */
  advanceTime(durationMs: number): void
  /** Migrates to a definition whose `previous` is this one, directly or through others. Use the returned handle from then on. */
  upgrade<Next extends AnyDefinition>(next: Next): Promise<CheckedMachine<Next>>
}

/** Runs a scenario on three replicas in memory, and checks after every call that
 *  - they give the same result and have the same state, also the one that is restored from a snapshot each time;
 *  - the machine does not read the clock or `Math.random`;
 *  - a query, and a command that throws, leave the state unchanged.
 *  @throws (by rejection) ERR_MACHINE_CHECK naming the call, even if the scenario has caught it; what the scenario throws. */
export async function checkMachine<Definition extends AnyDefinition>(
  definition: Definition,
  scenario: (machine: CheckedMachine<Definition>) => unknown,
): Promise<void> {
  const code = checkedCode(definition)
  if (typeof scenario !== 'function') throw invalidArgument('scenario', scenario, 'a function')
  const replicas = new Replicas(code)
  await replicas.activate(code, 'initial')
  try {
    await scenario(handleOf(code, replicas))
  } finally {
    await replicas.finish()
  }
}

function handleOf<Definition extends AnyDefinition>(
  code: MachineCode,
  replicas: Replicas,
): CheckedMachine<Definition> {
  const access = {
    propose: async (payload: Uint8Array) => ({ result: await replicas.command(payload) }),
    query: (request: Uint8Array) => replicas.query(request),
  }
  return {
    ...createHandle<Definition>(code, access),
    advanceTime: (durationMs) => replicas.advanceTime(durationMs),
    upgrade: async (next) => {
      const nextCode = checkedCode(next, 'next')
      await replicas.activate(nextCode, 'migrate')
      return handleOf(nextCode, replicas)
    },
  }
}

/** Two replicas that keep running, and one that is restored from its own snapshot after every entry. */
class Replicas {
  #machines: readonly [TypedMachine, TypedMachine, TypedMachine]
  #nowMs = Date.UTC(2000, 0)
  #index = 0
  #queue: Promise<unknown> = Promise.resolve()
  #failure: ClustorError | null = null

  constructor(code: MachineCode) {
    this.#machines = [new TypedMachine(code), new TypedMachine(code), new TypedMachine(code)]
  }

  advanceTime(durationMs: number): void {
    if (!Number.isSafeInteger(durationMs) || durationMs < 0) {
      throw invalidArgument('durationMs', durationMs, 'a whole number from 0')
    }
    this.#nowMs += durationMs
  }

  activate(code: MachineCode, what: string): Promise<unknown> {
    return this.#step(what, async () => {
      const [first, second, third] = this.#machines
      this.#machines = [
        await copyOf(first, code),
        await copyOf(second, code),
        await copyOf(third, code),
      ]
      const from = first.activation
      const payload = encodeActivation({ from, to: offerOf(code).at(-1) ?? from })
      stampEntry(payload, this.#nowMs)
      return this.#apply(payload)
    })
  }

  command(payload: Uint8Array): Promise<Uint8Array> {
    stampEntry(payload, this.#nowMs)
    const { name, input } = decodeEntry(payload) as CommandCall
    return this.#step(`command ${describeCall(name, input)}`, async () => {
      const before = stateBytes(this.#machines[0])
      const reply = await this.#apply(payload)
      const failure = failureOf(reply)
      if (failure?.code === 'ERR_RESULT_GONE') throw failure
      if (failure !== null && !before.equals(stateBytes(this.#machines[0]))) {
        throw new Error(
          `it changed the state and then threw "${failure.message}"; check first, then change`,
        )
      }
      return reply
    })
  }

  query(request: Uint8Array): Promise<Uint8Array> {
    const { name, input } = decodeQuery(request)
    return this.#step(`query ${describeCall(name ?? 'version', input)}`, () => {
      const [machine, , restored] = this.#machines
      const before = stateBytes(machine)
      const reply = machine.query(request)
      if (!before.equals(stateBytes(machine))) throw new Error('it changed the state')
      const failure = failureOf(reply)
      if (failure?.code === 'ERR_INVALID_RETURN_VALUE') throw failure
      // A query may read the clock, since no other replica has to agree with it.
      if (watchAmbientInput(() => machine.query(request)).used !== null) return reply
      assertSame('result', [reply, machine.query(request), restored.query(request)])
      return reply
    })
  }

  async finish(): Promise<void> {
    await this.#queue
    if (this.#failure !== null) throw this.#failure
  }

  async #apply(payload: Uint8Array): Promise<Uint8Array> {
    const batch = [{ index: asIndex(++this.#index), term: asTerm(1), payload }]
    const replies = this.#machines.flatMap((each) => withoutAmbientInput(() => each.apply(batch)))
    assertSame('state', this.#machines.map(stateBytes))
    assertSame('result', replies)
    const [first, second, third] = this.#machines
    const restored = await copyOf(third, third.code)
    if (!isDeepStrictEqual(restored.state, first.state)) {
      throw new Error('a snapshot does not preserve the state; keep only plain data in it')
    }
    this.#machines = [first, second, restored]
    return replies[0] ?? new Uint8Array(0)
  }

  /** One at a time, in call order. After a failure the replicas are of no use. */
  #step<Value>(what: string, run: () => Value | Promise<Value>): Promise<Value> {
    const done = this.#queue.then(async () => {
      if (this.#failure !== null) throw this.#failure
      try {
        return await run()
      } catch (cause) {
        this.#failure = new ClustorError('ERR_MACHINE_CHECK', `${what}: ${messageOf(cause)}`, {
          cause,
        })
        throw this.#failure
      }
    })
    this.#queue = done.catch(() => undefined)
    return done
  }
}

async function copyOf(machine: TypedMachine, code: MachineCode): Promise<TypedMachine> {
  const copy = new TypedMachine(code)
  await copy.restore(Readable.from(await machine.encode()))
  return copy
}

/** Unlike a deep comparison, the bytes also show the order of keys and which objects are shared. */
const stateBytes = ({ state }: TypedMachine): Buffer => packTokens(writeValue([], state, 'state'))

function assertSame(what: string, [first, second, restored]: readonly Uint8Array[]): void {
  const differs = (other?: Uint8Array): boolean =>
    first === undefined || other === undefined || Buffer.compare(first, other) !== 0
  if (differs(second)) {
    throw new Error(
      `two replicas have a different ${what}; use nothing but state, input and context`,
    )
  }
  if (differs(restored)) {
    throw new Error(
      `a replica that was restored from a snapshot has a different ${what}; keep all that matters in the state`,
    )
  }
}

function failureOf(reply: Uint8Array): ClustorError | null {
  try {
    decodeReply(reply, '')
    return null
  } catch (error) {
    return error as ClustorError
  }
}

const describeCall = (name: string, input: unknown): string =>
  `${name}(${input === undefined ? '' : inspect(input, { breakLength: Infinity }).slice(0, 200)})`
