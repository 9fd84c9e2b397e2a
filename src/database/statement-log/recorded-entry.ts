/** The entries that only the leader of a database creates: docs/reference/machine-format.md, "Databases". */
import { isBytes } from '../../base/values.js'
import { packTokens, unpackTokens } from '../../machine/codec/tokens.js'
import type { Token } from '../../machine/codec/tokens.js'
import { readValue } from '../../machine/codec/value-reader.js'
import { scalarToken, writeValue } from '../../machine/codec/value-writer.js'
import type { SqlGrants } from '../../machine/metadata/machine-code.js'
import type { TimerChange } from '../../machine/metadata/timers.js'
import type { AppliedMigration, MigrationTask } from '../migrations/migration.js'
import type { LoggedWrite } from '../../machine/storage/storage.js'
import { databaseFormat, headerBytes, statementsFormat } from '../../machine/entries/entries.js'

/** What one call did on the leader. */
export interface RecordedCall {
  readonly kind: 'recorded'
  readonly name: string
  /** The index of the last entry that had taken effect when it ran. */
  readonly base: number
  readonly reply: Uint8Array
  readonly writes: readonly LoggedWrite[]
  readonly effects: RecordedEffects | null
}

export interface RecordedEffects {
  /** The idempotency key to remember, with the digest of the call. */
  readonly key?: { readonly key: string; readonly digest: Uint8Array }
  /** The key of the timer that has fired. */
  readonly fired?: string
  /** The leader's `DiskStore.engine`, if the previous write was run by another one. */
  readonly engine?: string
  readonly timers: readonly TimerChange[]
  readonly events: readonly Buffer[]
}

/** A statement, and the parameters of each of its runs. */
export interface ImportStep {
  readonly sql: string
  readonly rows: readonly (readonly unknown[])[]
}

/** Work that every replica does itself, in a transaction of its own. */
export type Task =
  | MigrationTask
  | {
      readonly op: 'begin-import'
      readonly id: string
      readonly applied: readonly AppliedMigration[]
    }
  | {
      readonly op: 'import'
      readonly id: string
      readonly sequence: number
      readonly steps: readonly ImportStep[]
    }
  | { readonly op: 'finish-import' | 'abort-import'; readonly id: string }
  | { readonly op: 'vacuum' }
  | { readonly op: 'grant'; readonly grants: SqlGrants }

/** An administrator's statements. The leader runs them as a command. */
export interface ScriptRequest {
  readonly op: 'script'
  readonly sql: string
  readonly key: string
}

/** The leader replaces it with a recorded call: the writes of an interactive transaction, or only the reply to its commit. */
export type TransactionRequest =
  | { readonly op: 'transaction'; readonly id: string }
  | { readonly op: 'find-outcome'; readonly id: string; readonly base: number }

/** A recorded call that is replayed in a transaction of its own, with foreign keys off. */
export interface CallWithoutKeys {
  readonly op: 'without-keys'
  readonly call: Uint8Array
}

export interface TaskEntry {
  readonly kind: 'task'
  readonly task: Task | CallWithoutKeys | ScriptRequest | TransactionRequest
}

/** @param proposal gives the time and the seed. */
export function encodeRecorded(call: Omit<RecordedCall, 'kind'>, proposal: Uint8Array): Uint8Array {
  const { name, base, reply, writes, effects } = call
  const tokens: Token[] = [name, base, reply, toToken(effects)]
  for (const { statement, outcome, check, isPortable, values } of writes) {
    // The sign of the token count tells the two forms apart.
    if (isPortable) tokens.push(-3 - values.length, toToken(statement), outcome, check)
    else tokens.push(2 + values.length, toToken(statement), outcome)
    for (const value of values) tokens.push(toToken(value))
  }
  const payload = packTokens(tokens, headerBytes)
  for (let at = 1; at < headerBytes; at++) payload[at] = proposal[at] ?? 0
  payload[0] = databaseFormat
  return payload
}

export function encodeTask(task: TaskEntry['task']): Uint8Array {
  const payload = packTokens(writeValue([null], task, 'task'), headerBytes).fill(0, 0, headerBytes)
  payload[0] = databaseFormat
  return payload
}

/** @param call gives the time and the seed. */
export function encodeWithoutKeys(call: Uint8Array): Uint8Array {
  const payload = encodeTask({ op: 'without-keys', call })
  payload.set(call.subarray(0, headerBytes))
  return payload
}

export function encodeStatements(list: object): Uint8Array {
  const payload = packTokens(writeValue([], list, 'steps'), headerBytes).fill(0, 0, headerBytes)
  payload[0] = statementsFormat
  return payload
}

export const decodeStatements = (payload: Uint8Array): unknown =>
  readValue(unpackTokens(payload, headerBytes), 0, payload.length)

export function decodeDatabaseEntry(payload: Uint8Array): RecordedCall | TaskEntry {
  const tokens = unpackTokens(payload, headerBytes)
  const [name, base, reply] = tokens as [string | null, number, Uint8Array]
  if (name === null) return { kind: 'task', task: readValue(tokens, 1, payload.length) as Task }
  const writes: LoggedWrite[] = []
  for (let at = 4; at < tokens.length;) {
    const count = tokens[at] as number
    const isPortable = count < 0
    const end = at + 1 + Math.abs(count)
    writes.push({
      statement: fromToken(tokens[at + 1] ?? null) as string | number,
      outcome: tokens[at + 2] as number | null,
      check: isPortable ? (tokens[at + 3] as number | null) : null,
      isPortable,
      values: tokens.slice(at + (isPortable ? 4 : 3), end).map(fromToken),
    })
    at = end
  }
  const effects = fromToken(tokens[3] ?? null) as RecordedEffects | null
  return { kind: 'recorded', name, base, reply, writes, effects }
}

/** A value that is more than one token is packed into bytes. */
function toToken(value: unknown): Token {
  const token = scalarToken(value)
  return token === undefined ? packTokens(writeValue([], value, 'parameter')) : token
}

function fromToken(token: Token): unknown {
  if (typeof token !== 'object' || token === null) return token
  return readValue(isBytes(token) ? unpackTokens(token) : [token], 0, token.length)
}
