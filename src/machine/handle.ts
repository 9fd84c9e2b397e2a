import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../base/errors.js'
import { checkedPosition, invalidArgument } from '../base/values.js'
import { keysOf, refuseUnknown, warnUnknown } from '../options/check.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import type { Consistency } from '../transport/wire/client-service.js'
import { proposeDecoded } from '../transport/wire/decode-result.js'
import type { DecodeResult } from '../transport/wire/decode-result.js'
import { decodeReply } from './codec/replies.js'
import type { MachineDefinition } from './definition.js'
import { activationQuery, checkedKey, encodeCommand, encodeQuery } from './entries/entries.js'
import { followEvents, followQuery } from './feeds.js'
import type { EventsOptions, LiveOptions, MachineEvent } from './feeds.js'
import { isDatabase } from './metadata/machine-code.js'
import type { Activation, MachineCode } from './metadata/machine-code.js'
import { noteOwnWrite } from './entries/own-writes.js'
import { sqlPartition } from './entries/sql-partition.js'
import type { SqlPartition } from './entries/sql-partition.js'

/** How to call a command. */
export interface CommandOptions extends CallOptions {
  /** At most 256 characters, such as the id of an HTTP request. A repeat from any caller returns the first result or rejection;
   *  the same key with another command or input fails with ERR_IDEMPOTENCY_KEY_REUSED. */
  readonly idempotencyKey?: string | undefined
  /** The `term` of a `whileLeader` job. In any other term the command fails with ERR_FENCED and is not applied. */
  readonly fence?: number | undefined
}

/** How to call a query. */
export interface MachineQueryOptions extends CallOptions {
  /** `linearizable` (the default) sees every command that was acknowledged before. `local` needs no leader and may be stale. */
  readonly consistency?: Consistency | undefined
}

type Caller<Handler, Options> = Handler extends (state: never, ...rest: infer Rest) => infer Result
  ? Rest extends readonly []
    ? (input?: undefined, options?: Options) => Promise<Result>
    : undefined extends Rest[0]
      ? (input?: Rest[0], options?: Options) => Promise<Result>
      : (input: Rest[0], options?: Options) => Promise<Result>
  : never

type Follower<Handler> = Handler extends (state: never, ...rest: infer Rest) => infer Result
  ? undefined extends Rest[0]
    ? (input?: Rest[0], options?: LiveOptions) => AsyncGenerator<Result, void>
    : (input: Rest[0], options?: LiveOptions) => AsyncGenerator<Result, void>
  : never

/** Any definition, as the bound of a type parameter. */
export type AnyDefinition = MachineDefinition<unknown, unknown, unknown>

/** A partition that runs a definition, from a node or from a remote client. Inputs and results are copies. */
export interface MachineHandle<Definition extends AnyDefinition> {
  /** Each is applied exactly once, in call order, through leader changes.
   *  @throws (by rejection) ERR_REJECTED with what the command threw as `cause`; ERR_COMMAND_UNKNOWN; ERR_INVALID_ARGUMENT for an
   *  input that cannot be encoded; as `Client.propose`. */
  readonly commands: {
    readonly [Name in keyof Definition['commands']]: Caller<
      Definition['commands'][Name],
      CommandOptions
    >
  }
  /** @throws (by rejection) ERR_REJECTED, ERR_COMMAND_UNKNOWN and ERR_INVALID_ARGUMENT like a command; as `Client.query`. */
  readonly queries: {
    readonly [Name in keyof Definition['queries']]: Caller<
      Definition['queries'][Name],
      MachineQueryOptions
    >
  }
  /** Each yields the result of its query, and then the newest result whenever that differs. Results in between are skipped. It waits
   *  through elections and outages. @throws (while iterating) like a query; ERR_ABORTED; ERR_CLOSED. */
  readonly live: {
    readonly [Name in keyof Definition['queries']]: Follower<Definition['queries'][Name]>
  }
  /** What commands emit, in order, without gap or repetition. It waits through elections and outages.
   *  @throws (while iterating) ERR_INDEX_COMPACTED when the next event is no longer retained; ERR_HISTORY_CHANGED when `after` is
   *  beyond the newest event; ERR_ABORTED; ERR_CLOSED. */
  events<Event = unknown>(options?: EventsOptions): AsyncGenerator<MachineEvent<Event>, void>
  /** The version of the machine that the partition runs. It rises once every replica has a newer one. Of a database, it is the number of
   *  applied migrations. */
  version(options?: MachineQueryOptions): Promise<number>
}

/** The way to one partition. It may keep the bytes that it gets. */
export interface MachineAccess {
  readonly propose: (
    payload: Uint8Array,
    options: CallOptions,
  ) => Promise<{ readonly result: Uint8Array }>
  readonly query: (request: Uint8Array, options: MachineQueryOptions) => Promise<Uint8Array>
  /** These are absent where there is no leader to keep a transaction open. */
  readonly statements?: SqlPartition['statements']
  readonly partition?: string
}

const activeLookMs = 20
const commandOptions = keysOf<CommandOptions>({
  timeoutMs: 0,
  signal: 0,
  idempotencyKey: 0,
  fence: 0,
})
const queryOptions = keysOf<MachineQueryOptions>({ timeoutMs: 0, signal: 0, consistency: 0 })
const liveOptions = keysOf<LiveOptions>({ signal: 0 })
const eventsOptions = keysOf<EventsOptions>({ after: 0, signal: 0 })
const noOptions = {}

export function createHandle<Definition extends AnyDefinition>(
  { newest }: MachineCode,
  access: MachineAccess,
): MachineHandle<Definition> {
  const database = isDatabase(newest) ? access.partition : undefined
  const command = (name: string) => {
    const decode: DecodeResult<unknown> = (bytes, start, end) => {
      if (database !== undefined) noteOwnWrite(database)
      return decodeReply(bytes, name, start, end)
    }
    // Not an async function: that would be a second promise for each call.
    return (input: unknown, options: CommandOptions = noOptions): Promise<unknown> => {
      try {
        if (options !== noOptions) assertCommandOptions(name, options)
        const { idempotencyKey: key = null, fence = 0 } = options
        return proposeDecoded(access, encodeCommand({ name, input, key, fence }), options, decode)
      } catch (error) {
        // eslint-disable-next-line @typescript-eslint/prefer-promise-reject-errors -- A getter of the input may throw anything.
        return Promise.reject(error)
      }
    }
  }
  const query =
    (name: string) =>
    async (input: unknown, options: MachineQueryOptions = noOptions): Promise<unknown> => {
      if (options !== noOptions) assertQueryOptions(name, options)
      return decodeReply(await access.query(encodeQuery(name, input), options), name)
    }
  const live =
    (name: string) =>
    (input: unknown, options: LiveOptions = noOptions): AsyncGenerator<unknown, void> => {
      assertOptions(name, options, liveOptions)
      return followQuery(access, { name, request: encodeQuery(name, input) }, options)
    }
  return {
    ...(isDatabase(newest) && access.statements && { [sqlPartition]: access }),
    live: Object.fromEntries([...newest.queries.keys()].map((name) => [name, live(name)])),
    events: (options: EventsOptions = noOptions) => {
      refuseUnknown('events', options, eventsOptions)
      if (options.after !== undefined) checkedPosition(options.after, 'after')
      return followEvents(access, options)
    },
    commands: Object.fromEntries([...newest.commands.keys()].map((name) => [name, command(name)])),
    queries: Object.fromEntries([...newest.queries.keys()].map((name) => [name, query(name)])),
    version: async (options = {}) => {
      warnUnknown('version', options, queryOptions)
      const { version, migrationCount = version } = await activationOf(access, options)
      return migrationCount
    },
  } as MachineHandle<Definition>
}

/** What a partition runs. @throws (by rejection) as `Client.query`. */
export async function activationOf(
  access: Pick<MachineAccess, 'query'>,
  options: MachineQueryOptions,
): Promise<Activation & { readonly migrationCount?: number }> {
  return decodeReply(await access.query(activationQuery, options), 'version') as Activation
}

/** A new partition accepts commands a moment after it has a leader. @throws (by rejection) ERR_TIMEOUT; as `Client.query`. */
export async function untilActive(
  access: MachineAccess,
  options: CallOptions & { readonly timeoutMs: number },
): Promise<Activation> {
  const deadlineMs = performance.now() + options.timeoutMs
  for (;;) {
    const activation = await activationOf(access, options)
    if (activation.version > 0) return activation
    if (performance.now() > deadlineMs) {
      const message = "the partition's replicas have no version of its state machine in common"
      throw new ClustorError('ERR_TIMEOUT', message)
    }
    await pause(activeLookMs)
  }
}

function assertCommandOptions(name: string, options: CommandOptions): void {
  assertOptions(name, options, commandOptions)
  const { idempotencyKey: key, fence }: Readonly<Record<string, unknown>> = { ...options }
  if (key !== undefined) checkedKey('idempotencyKey', key)
  if (fence !== undefined && !(Number.isSafeInteger(fence) && (fence as number) > 0)) {
    throw invalidArgument('fence', fence, 'the term that whileLeader gave')
  }
}

function assertQueryOptions(name: string, options: MachineQueryOptions): void {
  assertOptions(name, options, queryOptions)
  const { consistency = 'local' } = options
  if (['local', 'linearizable'].includes(consistency)) return
  throw invalidArgument('consistency', consistency, "'linearizable' or 'local'")
}

/** A second value is more likely a second input than options. */
function assertOptions(name: string, options: unknown, known: readonly string[]): void {
  const remedy = `${name} takes one input, then options; put several values into one object`
  refuseUnknown(name, options, known, remedy)
}
