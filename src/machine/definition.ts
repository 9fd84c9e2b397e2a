import { types } from 'node:util'

import type { MachineContext, StateMachine } from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import { invalidArgument } from '../base/values.js'
import { keysOf, refuseUnknown } from '../options/check.js'
import { isDatabase } from './metadata/machine-code.js'
import type { Handler, MachineCode, MachineVersion } from './metadata/machine-code.js'
import { TypedMachine } from './runtime/typed-machine.js'
import type { ReadonlySqlDatabase, SqlDatabase } from './storage/sql-database.js'
import type { CommandContext } from './state/command-context.js'
import { awaitAdvice } from './state/run-handler.js'
import { diskStorages, kindOfStorage } from './storage/storage.js'
import type { MemoryStorage, SqliteStorage } from './storage/storage.js'

/* eslint-disable @typescript-eslint/no-explicit-any -- An input without an annotation must be usable, as it is in JavaScript. */
/** Commands by name. Each changes the state in place, synchronously and deterministically; it throws to reject. */
export type Commands<State = any> = Readonly<
  Record<string, (state: State, input: any, context: CommandContext) => unknown>
>
/** Queries by name. Each reads the state, synchronously and without changing it. */
export type Queries<State = any> = Readonly<Record<string, (state: State, input: any) => unknown>>

/** What `defineMachine` returns: a factory for the option `machines`, and the source of a handle's types. */
export interface MachineDefinition<State = any, C = Commands, Q = Queries> {
  /** Creates a state machine for one replica; the node calls it when it opens a partition. */
  (context?: MachineContext): StateMachine
  /** The option `version`, or its default: 1, or one more than that of `previous`. */
  readonly version: number
  /** The function given to `defineMachine` that creates the state of a new partition. */
  readonly initial: () => State
  /** The command handlers given to `defineMachine`, by name. */
  readonly commands: C
  /** The query handlers given to `defineMachine`, by name; empty if there are none. */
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

export type AllSynchronous<C, Q> = NoInfer<Synchronous<AsynchronousNames<C> | AsynchronousNames<Q>>>

/** Handlers without the driver's type, which a declaration file could not name. The outer condition makes TypeScript expand it. */
export type CallableWith<Database, Handlers> = Handlers extends unknown
  ? {
      [Name in keyof Handlers]: Handlers[Name] extends () => unknown
        ? Handlers[Name]
        : Handlers[Name] extends (db: never, ...rest: infer Rest) => infer Result
          ? (db: Database, ...rest: Rest) => Result
          : never
    }
  : never

/** How a state machine behaves: docs/guide/state-machines.md. */
export interface MachineOptions<State, C, Q, PreviousState> {
  /** The state of a new partition: an object of plain data. */
  readonly initial: () => State
  /** Synchronous, deterministic handlers by name; each changes the state, or throws to reject. */
  readonly commands: C
  /** Synchronous handlers by name that read the state without changing it. Default: none. */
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

/** A machine whose state is plain data in memory. */
export interface MemoryMachineOptions<State, C, Q, PreviousState> extends MachineOptions<
  State,
  C,
  Q,
  PreviousState
> {
  /** The result of `memory()`; not allowed if `previous` uses SQLite. */
  readonly storage: MemoryStorage
  /** False lets a replica go on although its commands give other results than the log records. Only for recovering from an edit that
   *  was deployed without a new version. Default: true. */
  readonly checkResults?: boolean
}

/** A machine whose state is a SQLite database. */
export interface SqliteMachineOptions<C, Q, PreviousState, Connection = unknown> extends Omit<
  MemoryMachineOptions<SqlDatabase, C, Q, PreviousState>,
  'storage' | 'initial' | 'migrate'
> {
  /** The result of `sqlite()`; moving from another storage requires `migrate`. */
  readonly storage: SqliteStorage<Connection>
  /** Creates the tables of a new partition. */
  readonly initial: (database: SqlDatabase) => unknown
  /** Converts the state of `previous`, in one transaction. If that is on SQLite too, both parameters are the database. Otherwise
   *  `initial` has run before, and this copies the old state into the tables. */
  readonly migrate?: (state: NoInfer<PreviousState>, database: SqlDatabase) => unknown
}

/** A state as a query sees it. */
export type DeepReadonly<Value> = Value extends Primitive | Date | Uint8Array | ArrayBuffer
  ? Value
  : Value extends ReadonlyMap<infer Key, infer Item>
    ? ReadonlyMap<DeepReadonly<Key>, DeepReadonly<Item>>
    : Value extends ReadonlySet<infer Member>
      ? ReadonlySet<DeepReadonly<Member>>
      : Value extends object
        ? { readonly [Name in keyof Value]: DeepReadonly<Value[Name]> }
        : Value

type Primitive = string | number | bigint | boolean

const optionNames = keysOf<MemoryMachineOptions<unknown, unknown, unknown, unknown>>({
  storage: 0,
  initial: 0,
  commands: 0,
  queries: 0,
  version: 0,
  previous: 0,
  migrate: 0,
  idempotencyKeysMax: 0,
  checkResults: 0,
})
const keysMaxDefault = 100_000
const keysMaxLimit = 1_000_000
const codes = new WeakMap<object, MachineCode>()

/** Defines a state machine whose commands, results and snapshots clustor encodes.
 *  @throws ERR_INVALID_ARGUMENT naming the option. */
export function defineMachine<
  Connection extends { readonly transaction: unknown },
  C extends Commands<SqlDatabase & Connection>,
  Q extends Queries<ReadonlySqlDatabase & Connection> = Queries<ReadonlySqlDatabase & Connection>,
  PreviousState = never,
>(
  options: SqliteMachineOptions<C, Q, PreviousState, Connection> & AllSynchronous<C, Q>,
): Pick<SqliteMachineOptions<unknown, unknown, never>, 'initial'> &
  MachineDefinition<
    SqlDatabase,
    CallableWith<SqlDatabase, C>,
    string extends keyof Q ? object : CallableWith<ReadonlySqlDatabase, Q>
  >
export function defineMachine<
  C extends Commands<SqlDatabase>,
  Q extends Queries<ReadonlySqlDatabase> = Queries<ReadonlySqlDatabase>,
  PreviousState = never,
>(
  options: SqliteMachineOptions<C, Q, PreviousState> & AllSynchronous<C, Q>,
): Pick<SqliteMachineOptions<C, Q, PreviousState>, 'initial'> &
  MachineDefinition<SqlDatabase, C, string extends keyof Q ? object : Q>
export function defineMachine<
  State extends object,
  C extends Commands<State>,
  Q extends Queries<DeepReadonly<State>> = Queries<DeepReadonly<State>>,
  PreviousState = never,
>(
  options: MemoryMachineOptions<State, C, Q, PreviousState> & AllSynchronous<C, Q>,
): MachineDefinition<State, C, string extends keyof Q ? object : Q>
export function defineMachine<
  State extends object,
  C extends Commands<State>,
  Q extends Queries<State> = Queries<State>,
  PreviousState = never,
>(
  options: MachineOptions<State, C, Q, PreviousState> & AllSynchronous<C, Q>,
): MachineDefinition<State, C, string extends keyof Q ? object : Q>
export function defineMachine(given: object): object {
  const options = given as Readonly<Record<string, unknown>>
  const code = readCode(options)
  const { initial, commands, queries = {} } = options
  return definitionOf(code, { version: code.newest.version, initial, commands, queries })
}

/** @param parts the properties of a `MachineDefinition`. */
export function definitionOf(code: MachineCode, parts: object): object {
  const create = (context?: MachineContext): StateMachine => new TypedMachine(code, context)
  const definition = Object.freeze(Object.assign(create, parts))
  codes.set(definition, code)
  return definition
}

/** Undefined for anything that `defineMachine` did not return. */
export const codeOf = (definition: unknown): MachineCode | undefined =>
  codes.get(definition as object)

/** @param name of the argument, for the error. @throws ERR_INVALID_ARGUMENT */
export function checkedCode(definition: unknown, name = 'definition'): MachineCode {
  const code = codeOf(definition)
  if (code === undefined)
    throw invalidArgument(name, definition, 'the result of defineMachine or defineDatabase')
  return code
}

function readCode(options: Readonly<Record<string, unknown>>): MachineCode {
  refuseUnknown('defineMachine', options, optionNames)
  const { initial, commands, queries = {}, previous, migrate, idempotencyKeysMax } = options
  const before = previous === undefined ? undefined : checkedCode(previous, 'previous')
  if (migrate !== undefined && before === undefined) {
    throw invalid('needs previous, the definition whose state migrate converts')
  }
  if (before !== undefined && isDatabase(before.newest))
    throw invalid('cannot have a database as previous')
  const versionMin = (before?.newest.version ?? 0) + 1
  const newest: MachineVersion = {
    version: readInteger('version', options['version'] ?? versionMin, versionMin, 2 ** 31),
    ...readStorage(options, before?.newest),
    initial: readFunction('initial', initial),
    commands: readHandlers('commands', commands),
    sources: new Map(
      Object.entries(commands as object).map(([name, each]) => [name, String(each)]),
    ),
    queries: readHandlers('queries', queries),
    migrate: migrate === undefined ? (state) => state : readFunction('migrate', migrate),
  }
  const { checkResults = true } = options
  if (typeof checkResults !== 'boolean') {
    throw invalidArgument('checkResults', checkResults, 'a boolean')
  }
  return {
    newest,
    checksResults: checkResults,
    versions: [...(before?.versions ?? []), newest],
    keysMax: readKeysMax(idempotencyKeysMax),
  }
}

/** A state can move from no storage to memory, and from either to SQLite, but not back. */
function readStorage(
  { storage: given, migrate }: Readonly<Record<string, unknown>>,
  before: MachineVersion | undefined,
): Pick<MachineVersion, 'storage' | 'openDisk'> {
  const storage = kindOfStorage(given)
  if (given !== undefined && storage === undefined) {
    throw invalidArgument('storage', given, 'the result of memory() or sqlite()')
  }
  const order = [undefined, 'memory', 'sqlite']
  if (order.indexOf(storage) < order.indexOf(before?.storage)) {
    throw invalid(`needs the storage ${before?.storage} of previous; a state cannot move back`)
  }
  const isMoving = storage === 'sqlite' && before !== undefined && before.storage !== 'sqlite'
  if (isMoving && migrate === undefined) {
    throw invalid('needs migrate(state, database) to copy the state of previous into SQLite')
  }
  return { storage, openDisk: diskStorages.get(given as object) ?? null }
}

export const readKeysMax = (given: unknown): number =>
  readInteger('idempotencyKeysMax', given ?? keysMaxDefault, 1, keysMaxLimit)

export function readHandlers(
  option: 'commands' | 'queries',
  given: unknown,
  caller?: string,
): Map<string, Handler> {
  const parametersMax = option === 'commands' ? 3 : 2
  if (typeof given !== 'object' || given === null) {
    throw invalidArgument(option, given, 'an object of functions')
  }
  const entries = Object.entries(given).map(([name, value]): [string, Handler] => {
    const handler = readFunction(`${option}.${name}`, value, caller)
    if (handler.length <= parametersMax) return [name, handler.bind(given)]
    throw invalid(
      `passes one input to ${option}.${name}; put several values into an object`,
      caller,
    )
  })
  return new Map(entries)
}

function readFunction(name: string, value: unknown, caller?: string): Handler {
  if (typeof value !== 'function') throw invalidArgument(name, value, 'a function')
  if (!types.isAsyncFunction(value) && !types.isGeneratorFunction(value)) return value as Handler
  const advice = caller === 'defineDatabase' ? awaitAdvice : ''
  throw invalid(
    `needs ${name} to be synchronous; do I/O in the caller or in whileLeader, and end a query of Drizzle with .run(), .get(), .all() or .sync() instead of awaiting it${advice}`,
    caller,
  )
}

function readInteger(name: string, value: unknown, min: number, max: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) {
    return value
  }
  throw invalidArgument(name, value, `an integer from ${min} to ${max}`)
}

const invalid = (text: string, caller = 'defineMachine'): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', `${caller} ${text}`)
