/** The entries that only the leader of a database creates: docs/reference/machine-format.md, "Databases". */
import { isBytes } from '../../base/values.js'
import { packTokens, unpackTokens } from '../codec/tokens.js'
import type { Token } from '../codec/tokens.js'
import { readValue } from '../codec/value-reader.js'
import { scalarToken, writeValue } from '../codec/value-writer.js'
import type { MigrationTask } from '../metadata/machine-code.js'
import type { TimerChange } from '../metadata/timers.js'
import { databaseFormat, headerBytes } from './entries.js'

/** What one call did on the leader. */
export interface RecordedCall {
  readonly kind: 'recorded'
  readonly name: string
  /** The index of the last entry that had taken effect when it ran. */
  readonly base: number
  readonly reply: Uint8Array
  readonly writes: readonly Write[]
  readonly effects: RecordedEffects | null
}

/** A statement's text or its number in the `StatementTable`; its row count, null if it has none, or its negated error code; and its
 *  parameters. */
export type Write = [statement: string | number, outcome: number | null, ...parameters: unknown[]]

export interface RecordedEffects {
  /** The idempotency key to remember, with the digest of the call. */
  readonly key?: { readonly key: string; readonly digest: Uint8Array }
  /** The key of the timer that has fired. */
  readonly fired?: string
  readonly timers: readonly TimerChange[]
  readonly events: readonly Buffer[]
}

export interface AppliedMigration {
  readonly name: string
  readonly checksum: string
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

/** An administrator's statements. The leader runs them as a command. */
export interface ScriptRequest {
  readonly op: 'script'
  readonly sql: string
  readonly key: string
}

export interface TaskEntry {
  readonly kind: 'task'
  readonly task: Task | ScriptRequest
}

/** @param proposal gives the time and the seed. */
export function encodeRecorded(call: Omit<RecordedCall, 'kind'>, proposal: Uint8Array): Uint8Array {
  const { name, base, reply, writes, effects } = call
  const tokens: Token[] = [name, base, reply, toToken(effects)]
  for (const write of writes) {
    tokens.push(write.length)
    for (const value of write) tokens.push(toToken(value))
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

export function decodeDatabaseEntry(payload: Uint8Array): RecordedCall | TaskEntry {
  const tokens = unpackTokens(payload, headerBytes)
  const [name, base, reply] = tokens as [string | null, number, Uint8Array]
  if (name === null) return { kind: 'task', task: readValue(tokens, 1, payload.length) as Task }
  const writes: Write[] = []
  for (let at = 4; at < tokens.length;) {
    const end = at + 1 + (tokens[at] as number)
    writes.push(tokens.slice(at + 1, end).map(fromToken) as Write)
    at = Math.max(end, at + 1)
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
