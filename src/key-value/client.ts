import { decodeAnswer, decodeResult, encodeCommand, encodeQuery, scanRowsMax } from './codec.js'
import type {
  KeyRange,
  KeyValueAnswer,
  KeyValueCommand,
  KeyValueQuery,
  KeyValueResult,
  KeyValueRow,
} from './codec.js'
import { ClustorError } from '../base/errors.js'
import { payloadBytes } from '../base/values.js'
import type { ProposalOptions, QueryOptions } from '../transport/call-options.js'

/** The two calls of a client that the key-value calls rest on. */
export interface PartitionCalls {
  /** The payload must not change until the promise is settled. */
  propose(payload: Uint8Array, options: ProposalOptions): Promise<{ readonly result: Uint8Array }>
  query(request: Uint8Array, options: QueryOptions): Promise<Uint8Array>
}

/** How far a scan goes. */
export interface ScanOptions extends QueryOptions {
  /** Most rows; default all. */
  readonly limit?: number | undefined
}

/** The built-in key-value machine of one partition. Keys are at most 1 KiB of UTF-8, values at most 1 MiB; a longer one is
 *  ERR_TOO_LARGE. A string as value stands for its UTF-8 bytes. Otherwise errors are those of Client.propose and
 *  Client.query. */
export class KeyValueClient {
  readonly #calls: PartitionCalls

  constructor(calls: PartitionCalls) {
    this.#calls = calls
  }

  /** Sets a key. */
  put(
    key: string,
    value: Uint8Array | string,
    options: ProposalOptions = {},
  ): Promise<KeyValueResult> {
    return this.#change(() => ({ kind: 'put', key, value: bytesOf(value) }), options)
  }

  /** Removes a key; one that is not there is no error: previousVersion is 0 then. */
  delete(key: string, options: ProposalOptions = {}): Promise<KeyValueResult> {
    return this.#change(() => ({ kind: 'delete', key }), options)
  }

  /** Sets a key, or removes it with null, if it has the expected version (0: if it is not there). The result's outcome
   *  says whether it had. */
  compareAndSet(
    key: string,
    expectedVersion: number,
    value: Uint8Array | string | null,
    options: ProposalOptions = {},
  ): Promise<KeyValueResult> {
    return this.#change(() => {
      const bytes = value === null ? null : bytesOf(value)
      return { kind: 'compare-and-set', key, expectedVersion, value: bytes }
    }, options)
  }

  /** A key with its value and version, or null. */
  get(key: string, options: QueryOptions = {}): Promise<KeyValueRow | null> {
    try {
      return this.#calls.query(encodeQuery({ kind: 'get', key }), options).then(rowOf)
    } catch (error) {
      return rejection(error)
    }
  }

  /** The rows of a range in the order of their keys. Asks page by page: each page is as consistent as asked for, the
   *  whole is not one point in time. */
  async *scan(range: KeyRange = {}, options: ScanOptions = {}): AsyncGenerator<KeyValueRow, void> {
    let left = options.limit ?? Infinity
    let rest = range
    while (left > 0) {
      const limit = Math.min(left, scanRowsMax)
      const answer = await this.#ask({ kind: 'scan', range: rest, limit }, options)
      if (answer.kind !== 'scan') throw unexpected(answer)
      yield* answer.rows
      const last = answer.rows.at(-1)
      if (!answer.more || last === undefined) return
      left -= answer.rows.length
      rest = { ...rest, from: `${last.key}\0` }
    }
  }

  /** How many keys a range holds. */
  async count(range: KeyRange = {}, options: QueryOptions = {}): Promise<number> {
    const answer = await this.#ask({ kind: 'count', range }, options)
    if (answer.kind !== 'count') throw unexpected(answer)
    return answer.count
  }

  // Not an async function: a rejection would pass it as an exception, and under overload most writes are rejected.
  #change(command: () => KeyValueCommand, options: ProposalOptions): Promise<KeyValueResult> {
    try {
      return this.#calls.propose(encodeCommand(command()), options).then(resultOf)
    } catch (error) {
      return rejection(error)
    }
  }

  async #ask(query: KeyValueQuery, options: QueryOptions): Promise<KeyValueAnswer> {
    return decodeAnswer(await this.#calls.query(encodeQuery(query), options))
  }
}

const bytesOf = (value: Uint8Array | string): Uint8Array => payloadBytes(value, 'value')

const rejection = (error: unknown): Promise<never> =>
  Promise.reject(error instanceof Error ? error : new Error(String(error)))

const resultOf = ({ result }: { readonly result: Uint8Array }): KeyValueResult =>
  decodeResult(result)

function rowOf(bytes: Uint8Array): KeyValueRow | null {
  const answer = decodeAnswer(bytes)
  if (answer.kind !== 'get') throw unexpected(answer)
  return answer.row
}

function unexpected(answer: KeyValueAnswer): ClustorError {
  if (answer.kind === 'refused') {
    return new ClustorError('ERR_INVALID_ARGUMENT', `the node refused the query: ${answer.reason}`)
  }
  return new ClustorError('ERR_PROTOCOL', `the node answered another query: ${answer.kind}`)
}
