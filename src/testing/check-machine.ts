import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Readable } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { inspect, isDeepStrictEqual } from 'node:util'

import { databaseOf } from '../database/runtime/database.js'
import type { MachineFactory, SnapshotMoment } from '../apply/state-machine.js'
import type { ClustorError } from '../base/errors.js'
import { asIndex, asTerm } from '../base/ids.js'
import { invalidArgument } from '../base/values.js'
import { checkedCode, codeOf } from '../machine/definition.js'
import {
  decodeEntry,
  decodeQuery,
  encodeActivation,
  encodeEngineEntry,
  stampEntry,
} from '../machine/entries/entries.js'
import type { CommandCall, EngineQuery } from '../machine/entries/entries.js'
import { createHandle } from '../machine/handle.js'
import type { AnyDefinition, MachineHandle } from '../machine/handle.js'
import { offerOf, withNewestRules } from '../machine/metadata/machine-code.js'
import type { MachineCode } from '../machine/metadata/machine-code.js'
import { decodeReply, encodeResult } from '../machine/codec/replies.js'
import { packTokens } from '../machine/codec/tokens.js'
import { stepsOf } from '../database/migrations/plan.js'
import { TypedMachine } from '../machine/runtime/typed-machine.js'
import { machineContext } from '../machine/storage/file-host.js'
import type { FileHost } from '../machine/storage/file-host.js'
import { loneHost } from '../machine/storage/lone-host.js'
import { writeValue } from '../machine/codec/value-writer.js'
import { watchAmbientInput, withoutAmbientInput } from './ambient-input.js'
import { checkRawMachine } from './check-raw-machine.js'
import type { CheckedRawMachine } from './check-raw-machine.js'
import { CheckSteps } from './check-steps.js'
import { executeAlone } from './execute-alone.js'
import { encodeTask } from '../database/tasks/task-entry.js'

/** A machine under test: the calls of a real partition, and these. */
export interface CheckedMachine<
  Definition extends AnyDefinition,
> extends MachineHandle<Definition> {
  /** Moves `context.now` forward. It begins at 2000-01-01T00:00:00Z and otherwise stands still. Timers that become due fire,
   *  each at its own time, before the next call. */
  advanceTime(durationMs: number): void
  /** Migrates to a definition whose `previous` is this one, directly or through others, or to other code for a database. Use the returned handle from then on. */
  upgrade<Next extends AnyDefinition>(next: Next): Promise<CheckedMachine<Next>>
}

/** Runs a scenario on three replicas in memory, and checks after every call that
 *  - they give the same result and have the same state, also the one that is restored from a snapshot each time;
 *  - the machine does not read the clock or `Math.random`, unless it is a database, whose commands run only once;
 *  - a query, and a command that throws, leave the state unchanged.
 *  @throws (by rejection) ERR_MACHINE_CHECK naming the call, even if the scenario has caught it; what the scenario throws. */
export function checkMachine<Definition extends AnyDefinition>(
  definition: Definition,
  scenario: (machine: CheckedMachine<Definition>) => unknown,
): Promise<void>
/** Runs a scenario on two replicas of a raw state machine, and checks after every call that they give the same result and have the same
 *  state. If the machine has `borrowsPayloads`, the payloads of one are overwritten after `admit` and `apply`. */
export function checkMachine(
  factory: MachineFactory,
  scenario: (machine: CheckedRawMachine) => unknown,
): Promise<void>
export async function checkMachine(
  definition: AnyDefinition | MachineFactory,
  scenario: (machine: never) => unknown,
): Promise<void> {
  if (typeof scenario !== 'function') throw invalidArgument('scenario', scenario, 'a function')
  const run = scenario as (machine: unknown) => unknown
  if (typeof definition === 'function' && codeOf(definition) === undefined)
    return checkRawMachine(definition, run)
  const code = checkedCode(definition)
  const replicas = new Replicas(code)
  try {
    await replicas.activate(code, 'initial')
    await run(handleOf(code, replicas))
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

/** Timers that one `advanceTime` may fire: a timer that schedules itself without a delay would never end. */
const firingsMax = 10_000
/** A feed looks this often. A long poll would not outlive its replica, which an upgrade replaces. */
const pollMs = 5

/** Two replicas that keep running, and one that is restored from its own snapshot after every entry. */
class Replicas {
  #machines: readonly [TypedMachine, TypedMachine, TypedMachine]
  /** Of the databases; made when the first one is needed. */
  #directory: string | null = null
  #host: FileHost | null = null
  #machineCount = 0
  #nowMs = Date.UTC(2000, 0)
  #index = 0
  readonly #steps = new CheckSteps()

  constructor(code: MachineCode) {
    this.#machines = [this.#create(code), this.#create(code), this.#create(code)]
  }

  advanceTime(durationMs: number): void {
    if (!Number.isSafeInteger(durationMs) || durationMs < 0) {
      throw invalidArgument('durationMs', durationMs, 'a whole number from 0')
    }
    const nowMs = (this.#nowMs += durationMs)
    // The next call, or the end of the scenario, reports a failure.
    this.#steps.run('a timer', () => this.#fireTimers(nowMs)).catch(() => undefined)
  }

  activate(code: MachineCode, what: string): Promise<unknown> {
    const nowMs = this.#nowMs
    return this.#steps.run(what, async () => {
      const [first, second, third] = this.#machines
      this.#machines = [
        await this.#replace(first, code),
        await this.#replace(second, code),
        await this.#replace(third, code),
      ]
      const from = first.activation
      const to = withNewestRules(offerOf(code).at(-1) ?? from)
      decodeReply(await this.#apply(encodeActivation({ from, to }), nowMs), what)
      const database = databaseOf(this.#machines[0])
      if (database?.logsPages === false)
        await this.#apply(encodeTask({ op: 'choose-log', log: 'pages' }), nowMs)
      for (const step of database === null ? [] : stepsOf(database.plan)) {
        decodeReply(await this.#apply(encodeTask(step), nowMs), what)
      }
    })
  }

  command(payload: Uint8Array): Promise<Uint8Array> {
    const nowMs = this.#nowMs
    const { name, input } = decodeEntry(payload, {}) as CommandCall
    return this.#steps.run(`command ${describeCall(name, input)}`, async () => {
      const before = stateBytes(this.#machines[0])
      const reply = await this.#apply(payload, nowMs)
      const failure = failureOf(reply)
      if (failure?.code === 'ERR_RESULT_GONE') throw failure
      if (failure !== null && !before.equals(stateBytes(this.#machines[0]))) {
        throw new Error(
          `it changed the state and then threw "${failure.message}"; check first, then change`,
        )
      }
      await this.#fireTimers(nowMs)
      return reply
    })
  }

  async query(request: Uint8Array): Promise<Uint8Array> {
    const { name, input } = decodeQuery(request)
    if (name === null && (input as EngineQuery | null)?.kind === 'wait') {
      await pause(pollMs)
      return this.#steps.run('a feed', () =>
        this.#lookForChange(input as EngineQuery & { kind: 'wait' }),
      )
    }
    return this.#steps.run(`query ${describeCall(name ?? 'version', input)}`, () => {
      const [machine, , restored] = this.#machines
      const ask = (asked: TypedMachine): Uint8Array => asked.query(request) as Uint8Array
      const before = stateBytes(machine)
      const reply = ask(machine)
      if (!before.equals(stateBytes(machine))) throw new Error('it changed the state')
      const failure = failureOf(reply)
      if (failure?.code === 'ERR_INVALID_RETURN_VALUE') throw failure
      // A query may read the clock, since no other replica has to agree with it. SQL can do so unseen.
      if (machine.state.isOnDisk || watchAmbientInput(() => ask(machine)).used !== null)
        return reply
      assertSame('result', [reply, ask(machine), ask(restored)])
      return reply
    })
  }

  finish(): Promise<void> {
    return this.#steps.finish(async () => {
      for (const machine of this.#machines) await machine.close()
      if (this.#directory !== null) rmSync(this.#directory, { recursive: true, force: true })
    })
  }

  #lookForChange({ of }: { readonly of: 'state' | 'events' }): Uint8Array {
    return encodeResult(of === 'state' ? this.#index : this.#machines[0].events.lastIndex)
  }

  async #fireTimers(untilMs: number): Promise<void> {
    for (let count = 0; count < firingsMax; count++) {
      const { timers, database, code } = this.#machines[0]
      const [timer] = timers.due(untilMs, 1, database === null ? undefined : code.newest.commands)
      if (timer === undefined) return
      const reply = await this.#apply(
        encodeEngineEntry({ kind: 'timer', timer }),
        timers.dueMsOf(timer),
      )
      const failure = failureOf(reply)
      if (failure !== null) throw new Error(`the timer ${timer.command} failed: ${failure.message}`)
    }
    throw new Error(`more than ${firingsMax} timers were due in a row; advance the time in steps`)
  }

  async #apply(payload: Uint8Array, nowMs: number): Promise<Uint8Array> {
    stampEntry(payload, nowMs)
    const { database } = this.#machines[0]
    const proposal = { index: asIndex(this.#index + 1), term: asTerm(1), payload }
    const batch =
      database === null ? [proposal] : await executeAlone(() => database.execute(), proposal)
    this.#index += batch.length
    const replies = this.#machines.flatMap((each) =>
      withoutAmbientInput(() => each.apply(batch)).slice(0, 1),
    )
    const [first, second, third] = this.#machines
    const states = first.state.isOnDisk
      ? await Promise.all(this.#machines.map((each) => bytesOf(each.stateDigest(this.#moment))))
      : this.#machines.map(stateBytes)
    assertSame('state', states)
    assertSame('result', replies)
    assertSame('timer or event', this.#machines.map(resultHash))
    const restored = await this.#replace(third, third.code)
    this.#machines = [first, second, restored]
    if (!isDeepStrictEqual(restored.state.memory.state, first.state.memory.state)) {
      throw new Error('a snapshot does not preserve the state; keep only plain data in it')
    }
    return replies[0] ?? new Uint8Array(0)
  }

  get #moment(): SnapshotMoment {
    return { index: asIndex(this.#index), signal: new AbortController().signal }
  }

  /** Closes a machine. @returns one that is restored from its snapshot. */
  async #replace(machine: TypedMachine, code: MachineCode): Promise<TypedMachine> {
    const snapshot = await bytesOf(machine.snapshot(this.#moment))
    const copy = this.#create(code)
    await copy.restore(Readable.from([snapshot]))
    await machine.close()
    if (machine.context !== undefined) rmSync(machine.context.directory, { recursive: true })
    return copy
  }

  #create(code: MachineCode): TypedMachine {
    if (code.newest.openDisk === null) return new TypedMachine(code)
    this.#directory ??= mkdtempSync(path.join(tmpdir(), 'clustor-check-'))
    const directory = path.join(this.#directory, String(this.#machineCount++))
    mkdirSync(directory)
    // As on a node, the log of a database carries pages.
    this.#host ??= loneHost((_current, kind) => (kind === 'database' ? 'checksummed' : 'wal'))
    return new TypedMachine(code, machineContext('checked', { directory, host: this.#host }))
  }
}

async function bytesOf(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = []
  for await (const chunk of chunks) all.push(chunk)
  return Buffer.concat(all)
}

/** Of a state in memory. Unlike a deep comparison, the bytes also show the order of keys and which objects are shared. */
const stateBytes = ({ state }: TypedMachine): Buffer =>
  packTokens(writeValue([], state.memory.state, 'state'))

const resultHash = ({ metadata }: TypedMachine): Buffer =>
  packTokens([metadata.results.newest.hash])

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
