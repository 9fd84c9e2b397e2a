import { createHash, randomUUID } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import type { ObjectRecord } from 'clustor/service'
import { parseExactJson, RecordError } from 'clustor/service'
import type { FastifyRequest } from 'fastify'
import { entryBytesMax } from '../cluster/routing.js'
import { parseLine } from '../engine/event.js'
import { CeptraError, messageOf } from '../errors.js'
import type { MappingOptions } from '../ingest/mapping.js'
import { EventMapping, senderOfInvalid } from '../ingest/mapping.js'
import { isPlainEvent } from '../ingest/plain-event.js'
import type { PayloadField } from '../language/payload-fields.js'
import { withParameters } from './mapping-options.js'
import { bytesOf, invalid } from './request.js'

/** A record as JSON or as an object, or why it cannot be read. */
export type SentRecord = string | { readonly fields: ObjectRecord['fields'] } | RecordError

type SentRequest = Pick<FastifyRequest, 'headers' | 'body'>

/** More than fit into a request if they are events. Each other item would cost every replica a refusal. */
export const recordsMax = 200_000
/** Every OTLP record repeats its resource, so events can be much larger than their request. */
const charactersMax = 64 * 1024 * 1024
/** Raft's heartbeats share this thread, so it pauses after so much work. */
const sliceCharacters = 256 * 1024
const senderCharactersMax = 64

const numberPolicy = { warn: () => undefined, roundsFractions: true }

/** The events of one request. */
export class EventBatch {
  /** A record with a problem has only its sender here, so its partition refuses it. */
  readonly lines: string[] = []
  /** Why, by position. */
  readonly problems = new Map<number, string>()
  /** Whether a record has a time and no id, which marks the sender as a shipper rather than a client of ceptra. */
  isShipped = false
  /** Whether the mapping has changed a record. */
  isConverted = false
  readonly #request: SentRequest
  readonly #mapping: EventMapping | null
  readonly #options: MappingOptions
  readonly #hasOptions: boolean
  #digest: string | undefined
  #nonce: string | undefined

  /** @param options null for records that are events already. @param fields those that the bundles read. */
  constructor(
    request: SentRequest,
    options: MappingOptions | null,
    fields: readonly PayloadField[],
  ) {
    const deriveId = ({ position }: ObjectRecord, timeMs: number | null): string =>
      `${this.#originOf(timeMs)}-${position}`
    this.#request = request
    this.#options = options ?? {}
    this.#hasOptions = Object.keys(this.#options).length > 0
    try {
      this.#mapping = options && new EventMapping(options, { ...numberPolicy, fields, deriveId })
    } catch (error) {
      throw invalid(
        `the query parameter time_zone must be a zone such as Europe/Berlin (${messageOf(error)})`,
      )
    }
  }

  /** @throws ERR_LIMIT, and what the iterator throws. */
  async addAll(records: Iterable<SentRecord>): Promise<void> {
    let [characters, pauseAt] = [0, sliceCharacters]
    for (const record of records) {
      characters += 64 + this.#add(record)
      if (this.lines.length > recordsMax || characters > charactersMax) {
        const message = `a request has at most ${recordsMax} events, of 64 MiB in all: send smaller batches`
        throw new CeptraError('ERR_LIMIT', message)
      }
      if (characters < pauseAt) continue
      pauseAt = characters + sliceCharacters
      await setImmediate()
    }
  }

  /** @returns the length of the event. */
  #add(record: SentRecord): number {
    let line = ''
    try {
      line = this.#lineOf(record)
      if (line.length > entryBytesMax / 3 && Buffer.byteLength(line) > entryBytesMax) {
        throw new RecordError('the event is larger than 1 MiB')
      }
      this.lines.push(line)
    } catch (error) {
      this.problems.set(this.lines.length, problemOf(error))
      this.lines.push(this.#placeholderOf(record))
    }
    return line.length
  }

  #placeholderOf(sent: SentRecord): string {
    const record = typeof sent === 'string' ? parseLine(sent) : 'fields' in sent && sent.fields
    const source = senderOfInvalid(record, this.#options).slice(0, senderCharactersMax)
    return source === '' ? 'null' : JSON.stringify({ source, partitionkey: '' })
  }

  #lineOf(sent: SentRecord): string {
    if (sent instanceof RecordError) throw sent
    const original = typeof sent === 'string' ? sent : JSON.stringify(sent.fields)
    if (this.#mapping === null || (!this.#hasOptions && isPlainEvent(original))) return original
    const position = this.lines.length
    const place = { lineNumber: position + 1, position }
    const { text, value } =
      typeof sent === 'string'
        ? parseExactJson(sent, place, numberPolicy)
        : { text: original, value: sent.fields }
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      throw new RecordError('the event is not a JSON object')
    }
    const fields = value as ObjectRecord['fields']
    const line = this.#mapping.map({ lineNumber: position + 1, position, text, fields, original })
    this.isConverted ||= line !== text
    return line
  }

  /** A repeated request has the same bytes. Without a time or a key, equal requests are more likely separate events. */
  #originOf(timeMs: number | null): string {
    const key = this.#request.headers['idempotency-key']
    this.isShipped ||= timeMs !== null
    if (timeMs === null && key === undefined) return (this.#nonce ??= randomUUID())
    this.#digest ??= createHash('sha256')
      .update(`${String(key ?? '')}\n`)
      .update(bytesOf(this.#request))
      .digest('hex')
      .slice(0, 24)
    return this.#digest
  }
}

function problemOf(error: unknown): string {
  if (error instanceof RecordError) return withParameters(error.message)
  if (error instanceof SyntaxError) return `the event is not a JSON object: ${error.message}`
  if (error instanceof RangeError) return 'the event is nested too deeply'
  throw error
}
