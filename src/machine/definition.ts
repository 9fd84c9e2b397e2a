import { types } from 'node:util'

import type { StateMachine } from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import { invalidArgument } from '../base/values.js'
import type { CommandContext } from './command-context.js'
import type { MachineCode, MachineVersion } from './machine-code.js'
import { TypedMachine } from './typed-machine.js'

/* eslint-disable @typescript-eslint/no-explicit-any -- An input without an annotation must be usable, as it is in JavaScript. */
/** Commands by name. Each changes the state in place, synchronously and deterministically; it throws to reject. */
export type Commands<State = any> = Readonly<
  Record<string, (state: State, input: any, context: CommandContext) => unknown>
>
/** Queries by name. Each reads the state, synchronously and without changing it. */
export type Queries<State = any> = Readonly<Record<string, (state: State, input: any) => unknown>>

/** What `defineMachine` returns: a factory for the option `machines`, and the source of a handle's types. */
export interface MachineDefinition<State = any, C = Commands, Q = Queries> {
  (): StateMachine
  readonly version: number
  readonly initial: () => State
  readonly commands: C
  readonly queries: Q
}
/* eslint-enable @typescript-eslint/no-explicit-any */

/** The names of handlers that return a promise. */
type AsynchronousNames<Handlers> = {
  [Name in keyof Handlers]: Handlers[Name] extends (...given: never) => infer Result
    ? unknown extends Result
      ? never
      : Result extends PromiseLike<unknown>
        ? Name
        : never
    : never
}[keyof Handlers]

/** Makes such a handler a type error that names it. */
type Synchronous<Names> = [Names] extends [never] ? unknown : { readonly mustBeSynchronous: Names }

/** How a state machine behaves: docs/guide/state-machines.md. */
export interface MachineOptions<State, C, Q, PreviousState> {
  /** The state of a new partition: an object of plain data. */
  readonly initial: () => State
  readonly commands: C
  readonly queries?: Q
  /** Raise it when the state's shape or the behaviour of a command changes. Default: 1, or one more than that of `previous`. */
  readonly version?: number
  /** The definition of the version before. It runs until every replica has this one, and replays the entries that it applied. */
  readonly previous?: MachineDefinition<PreviousState, unknown, unknown>
  /** Converts the state of `previous`, on every replica at the same entry. Default: the state stays as it is. */
  readonly migrate?: (state: NoInfer<PreviousState>) => NoInfer<State>
  /** How many idempotency keys a partition remembers; the oldest is forgotten first. Default: 100,000. */
  readonly idempotencyKeysMax?: number
}

const optionNames = 'initial commands queries version previous migrate idempotencyKeysMax'.split(
  ' ',
)
const keysMaxDefault = 100_000
const keysMaxLimit = 1_000_000
const codes = new WeakMap<object, MachineCode>()

/** Defines a state machine whose commands, results and snapshots clustor encodes.
 *  @throws ERR_INVALID_ARGUMENT naming the option. */
export function defineMachine<
  State extends object,
  C extends Commands<State>,
  Q extends Queries<State> = Queries<State>,
  PreviousState = never,
>(
  options: MachineOptions<State, C, Q, PreviousState> &
    NoInfer<Synchronous<AsynchronousNames<C> | AsynchronousNames<Q>>>,
): MachineDefinition<State, C, string extends keyof Q ? object : Q> {
  const code = readCode(options as unknown as Readonly<Record<string, unknown>>)
  const { initial, commands, queries = {} } = options
  const parts = { version: code.newest.version, initial, commands, queries: queries as never }
  const definition = Object.freeze(Object.assign(() => new TypedMachine(code), parts))
  codes.set(definition, code)
  return definition
}

/** Undefined for anything that `defineMachine` did not return. */
export const codeOf = (definition: unknown): MachineCode | undefined =>
  codes.get(definition as object)

/** @param name of the argument, for the error. @throws ERR_INVALID_ARGUMENT */
export function checkedCode(definition: unknown, name = 'definition'): MachineCode {
  const code = codeOf(definition)
  if (code === undefined) throw invalidArgument(name, definition, 'the result of defineMachine')
  return code
}

function readCode(options: Readonly<Record<string, unknown>> | undefined): MachineCode {
  if (typeof options !== 'object') throw invalidArgument('options', options, 'an object')
  const unknown = Object.keys(options).find((name) => !optionNames.includes(name))
  if (unknown !== undefined)
    throw invalid(`has no option ${unknown}; use ${optionNames.join(', ')}`)
  const { initial, commands, queries = {}, previous, migrate, idempotencyKeysMax } = options
  const before = previous === undefined ? undefined : checkedCode(previous, 'previous')
  if (migrate !== undefined && before === undefined) {
    throw invalid('needs previous, the definition whose state migrate converts')
  }
  const versionMin = (before?.newest.version ?? 0) + 1
  const newest: MachineVersion = {
    version: readInteger('version', options['version'] ?? versionMin, versionMin, 2 ** 31),
    initial: readFunction('initial', initial),
    commands: readHandlers('commands', commands, 3),
    queries: readHandlers('queries', queries, 2),
    migrate: migrate === undefined ? (state) => state : readFunction('migrate', migrate),
  }
  const keysMax = idempotencyKeysMax ?? keysMaxDefault
  return {
    newest,
    versions: [...(before?.versions ?? []), newest],
    keysMax: readInteger('idempotencyKeysMax', keysMax, 1, keysMaxLimit),
  }
}

type Handler = (...given: unknown[]) => unknown

function readHandlers(option: string, given: unknown, parametersMax: number): Map<string, Handler> {
  if (typeof given !== 'object' || given === null) {
    throw invalidArgument(option, given, 'an object of functions')
  }
  const entries = Object.entries(given).map(([name, value]): [string, Handler] => {
    const handler = readFunction(`${option}.${name}`, value)
    if (handler.length <= parametersMax) return [name, handler.bind(given)]
    throw invalid(`passes one input to ${option}.${name}; put several values into an object`)
  })
  return new Map(entries)
}

function readFunction(name: string, value: unknown): Handler {
  if (typeof value !== 'function') throw invalidArgument(name, value, 'a function')
  if (!types.isAsyncFunction(value) && !types.isGeneratorFunction(value)) return value as Handler
  throw invalid(`needs ${name} to be synchronous; do I/O in the caller or in whileLeader`)
}

function readInteger(name: string, value: unknown, min: number, max: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) {
    return value
  }
  throw invalidArgument(name, value, `an integer from ${min} to ${max}`)
}

const invalid = (text: string): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', `defineMachine ${text}`)
