/** Hrana over HTTP for one partition, without a listener: docs/reference/sql-access.md. */
import { setTimeout as pause } from 'node:timers/promises'

import type { SqlPartition } from '../../machine/entries/sql-partition.js'
import { warnOnce } from '../../options/check.js'
import { beyondHeap, heapCosts, requestHeapBytes } from '../statements/memory.js'
import { newSession, SharedState } from '../statements/session-state.js'
import type { StepError } from '../statements/steps.js'
import { newBaton, stateOfBaton } from './baton.js'
import { UndecidedWrites } from '../sessions/undecided-writes.js'
import { Connection } from '../sessions/connection.js'
import { Compatibility } from './compatibility.js'
import { EarlyCloseCheck } from './early-close.js'
import { hasBlob, JsonWriter } from './json-writer.js'
import { cursorEntriesOf, ProtocolError, readList, readObject, readText } from './messages.js'
import type { Json } from './messages.js'
import { RemoteDatabase } from '../sessions/remote-database.js'
import type { ReadSettings } from '../sessions/remote-database.js'
import { Stream } from './stream.js'

export interface HranaResponse {
  readonly status: number
  /** JSON, or lines of JSON. */
  readonly body: string | Buffer
}

export interface HranaOptions extends Partial<ReadSettings> {
  /** Whether all streams come from one client. Otherwise a path may name theirs. */
  readonly hasOneClient?: boolean
}

export const requestBytesMax = 16 * 1024 * 1024
const responseBytesMax = 512 * 1024 * 1024
const streamsMax = 4_096
const clientsMax = 1_024
/** The transaction of an expired stream is left to the leader's limits. */
const streamIdleMs = 60_000
/** A smaller request is admitted at any time, so that a transaction can always end. */
const largeRequestBytes = 64 * 1024
const drainCheckMs = 10
const pathPattern = /^(?:\/clients\/([\w.-]{1,64})\/?)?(\/v[23]|\/v[23]\/pipeline|\/v3\/cursor)$/

const expired: StepError = {
  code: 'STREAM_EXPIRED',
  message: `the stream was idle for ${streamIdleMs / 1000} s, a request of it was refused, or its server has restarted, so its transaction was rolled back unless it had committed; send ROLLBACK, and run it again`,
}

const responseFull: StepError = {
  code: 'SQLITE_TOOBIG',
  message: `the earlier results of this pipeline exceed ${responseBytesMax / 2 ** 20} MiB, so this request did not run; send it by itself`,
}

const keyWarnings = {
  lasts:
    'PRAGMA foreign_keys=OFF has outlasted its request. As on a file, no key is checked for this client until it sends PRAGMA foreign_keys=ON',
  ends: 'a client has closed its stream after PRAGMA foreign_keys=OFF, so its next statements run with foreign keys on; to keep the pragma, add /clients/NAME/ to its URL (docs/guide/sql-libraries.md#migrate)',
}

export class HranaServer {
  readonly #partition: SqlPartition
  readonly #settings: Partial<ReadSettings>
  /** By client. Those without a name cannot be told apart, and share the entry of this server. */
  readonly #undecided = new WeakMap<SharedState | HranaServer, UndecidedWrites>()
  readonly #compatibility: Compatibility
  readonly #onlyClient: SharedState | undefined
  /** By their name in the path, with the one that was used last at the end. */
  readonly #clients = new Map<string, SharedState>()
  /** The streams that have a transaction or stored SQL between two requests, by baton, with the one that has waited longest first. */
  readonly #idle = new Map<string, { readonly stream: Stream; readonly sinceMs: number }>()
  #busyCount = 0
  /** What the requests that are under way take of the heap. */
  #busyBytes = 0
  /** Of the SQL that idle streams have stored. */
  #storedLength = 0
  #isDraining = false

  constructor(partition: SqlPartition, { hasOneClient = false, ...settings }: HranaOptions = {}) {
    this.#partition = partition
    this.#settings = settings
    this.#compatibility = new Compatibility(new RemoteDatabase(partition, settings))
    this.#onlyClient = hasOneClient ? new SharedState() : undefined
  }

  /** @param sender how operators see the transactions of a new stream.
   *  @param clientVersion the header `x-libsql-client-version`. */
  async answer(
    method: string,
    path: string,
    body: string,
    sender?: string,
    clientVersion?: string,
  ): Promise<HranaResponse> {
    const [, name, route = ''] = pathPattern.exec(path) ?? []
    const isVersion = /^\/v.$/.test(route)
    if (method === 'GET' && isVersion) return { status: 200, body: '{}' }
    let heapBytes = 0
    try {
      if (method !== 'POST' || route === '' || isVersion) {
        const message =
          'this server speaks Hrana over HTTP in JSON; use POST /v2/pipeline or /v3/pipeline, with an http: or https: URL'
        throw new ProtocolError(message, { status: 404, code: 'NOT_FOUND' })
      }
      heapBytes = this.#admit(body)
      const request = parse(body)
      const client = name === undefined ? this.#onlyClient : this.#clientNamed(name)
      const label = name === undefined ? sender : [name, sender].filter(Boolean).join(' at ')
      if (client?.current.areKeysOff === true && (await this.#resetsForeignKeys(client)))
        client.current = { ...client.current, areKeysOff: false }
      const stream = this.#take(request['baton'] ?? null, client, label)
      return { status: 200, body: await this.#serve(stream, request, route, client, clientVersion) }
    } catch (error) {
      if (error instanceof ProtocolError) return responseOf(error)
      throw error
    } finally {
      this.#busyBytes -= heapBytes
    }
  }

  /** Refuses new streams from now on. Resolves when all transactions and requests have ended, or after the timeout. */
  async drain(timeoutMs: number): Promise<void> {
    const endMs = performance.now() + timeoutMs
    const isInUse = (): boolean =>
      this.#busyCount > 0 ||
      [...this.#idle.values()].some(({ stream }) => stream.connection.mode !== 'autocommit')
    this.#isDraining = true
    while (isInUse() && performance.now() < endMs) await pause(drainCheckMs)
  }

  /** Rolls back the transactions of idle streams, which would hold up other writers until their idle limit. */
  async closeStreams(): Promise<void> {
    const streams = [...this.#idle.keys()].flatMap((baton) => this.#wake(baton) ?? [])
    await Promise.all(streams.map((stream) => stream.close()))
  }

  /** @returns what the request takes of the heap. */
  #admit(body: string): number {
    if (body.length > requestBytesMax) throw requestTooLarge()
    if (body.length < largeRequestBytes) return 0
    const heapBytes = heapCosts.character * body.length + heapCosts.sign * countSigns(body)
    if (heapBytes > requestHeapBytes) {
      const { code, message } = beyondHeap('the request', 'send it in parts')
      throw new ProtocolError(message, { status: 413, code })
    }
    if (this.#busyBytes + heapBytes > requestHeapBytes) {
      const message = 'other large requests fill the heap of the server; send this one again'
      throw new ProtocolError(message, { status: 503, code: 'SQLITE_BUSY' })
    }
    this.#busyBytes += heapBytes
    return heapBytes
  }

  async #serve(
    stream: Stream,
    request: Json,
    route: string,
    client: SharedState | undefined,
    clientVersion: string | undefined,
  ): Promise<string | Buffer> {
    const writer = new JsonWriter()
    this.#busyCount += 1
    try {
      if (route === '/v3/cursor') await this.#runCursor(stream, request, writer)
      else await this.#runPipeline(stream, request, writer, clientVersion)
      return writer.finish()
    } catch (error) {
      await stream.close()
      throw error
    } finally {
      this.#busyCount -= 1
      if (stream.connection.mode === 'autocommit') await this.#passStateOn(stream, client)
    }
  }

  /** Call it outside a transaction, whose pragmas and counters must not reach the other calls of its client before it ends. */
  async #passStateOn(stream: Stream, client: SharedState | undefined): Promise<void> {
    const [before, after] = [stream.settledState, stream.connection.state]
    stream.settledState = after
    client?.merge(before, after)
    if (!after.areKeysOff || before.areKeysOff || (await this.#resetsForeignKeys(client))) return
    if (client !== undefined || stream.isClosed)
      warnOnce(keyWarnings[client === undefined ? 'ends' : 'lasts'], 'CLUSTOR_FOREIGN_KEYS')
  }

  /** Whether each stream of a client begins with foreign keys on, as in 0.4.0. A client with a name has asked to keep its pragmas. */
  async #resetsForeignKeys(client: SharedState | undefined): Promise<boolean> {
    if (client === undefined || client !== this.#onlyClient) return false
    await this.#compatibility.learn()
    return this.#compatibility.isLegacy === true
  }

  async #padsBlobsOf(result: unknown): Promise<boolean> {
    if (this.#compatibility.isLegacy === null && hasBlob(result)) await this.#compatibility.learn()
    return this.#compatibility.isLegacy === true
  }

  async #runCursor(stream: Stream, { batch }: Json, writer: JsonWriter): Promise<void> {
    const outcomes = await stream.runBatch(batch)
    writer.padsBase64 = await this.#padsBlobsOf(outcomes)
    writer.raw(`{"baton":${this.#keep(stream)},"base_url":null}\n`)
    for (const entry of cursorEntriesOf(outcomes)) {
      writer.value(entry)
      writer.raw('\n')
    }
  }

  async #runPipeline(
    stream: Stream,
    { requests }: Json,
    writer: JsonWriter,
    clientVersion: string | undefined,
  ): Promise<void> {
    const earlyClose = new EarlyCloseCheck(stream.connection, clientVersion)
    writer.raw('{"results":[')
    for (const [at, each] of readList(requests, 'requests').entries()) {
      const request = readObject(each, 'a request')
      earlyClose.check(request['type'])
      const isRefused = writer.byteCount > responseBytesMax && request['type'] !== 'close'
      if (at > 0) writer.raw(',')
      const result = isRefused
        ? { type: 'error', error: responseFull }
        : await stream.answer(request)
      writer.padsBase64 = await this.#padsBlobsOf(result)
      writer.value(result)
    }
    writer.raw(`],"baton":${this.#keep(stream)},"base_url":null}`)
  }

  #clientNamed(name: string): SharedState {
    const client = this.#clients.get(name) ?? new SharedState()
    this.#clients.delete(name)
    const [oldest] = this.#clients.keys()
    if (oldest !== undefined && this.#clients.size === clientsMax) this.#clients.delete(oldest)
    this.#clients.set(name, client)
    return client
  }

  #take(given: unknown, client: SharedState | undefined, sender: string | undefined): Stream {
    const oldestMs = performance.now() - streamIdleMs
    for (const [baton, { sinceMs }] of this.#idle) {
      if (sinceMs > oldestMs) break
      this.#wake(baton)
    }
    const baton = given === null ? null : readText(given, 'baton')
    if (baton === null && this.#isDraining) {
      const message = 'the server is stopping, so the request did not run; send it again'
      throw new ProtocolError(message, { status: 503, code: 'SQLITE_BUSY' })
    }
    const found = baton === null ? undefined : this.#wake(baton)
    if (found !== undefined) return found
    const session = client?.current ?? newSession
    const state = baton === null ? { session, hasTransaction: false } : stateOfBaton(baton)
    if (state === null) {
      const message = 'the baton is not from this version of the server; open a new connection'
      throw new ProtocolError(message, { code: expired.code })
    }
    if (this.#idle.size + this.#busyCount >= streamsMax) {
      const message = `${streamsMax} streams are open; close connections and transactions when they are done`
      throw new ProtocolError(message, { status: 503, code: 'SQLITE_BUSY' })
    }
    const undecided = this.#undecided.get(client ?? this) ?? new UndecidedWrites(this.#partition)
    this.#undecided.set(client ?? this, undecided)
    const database = new RemoteDatabase(this.#partition, this.#settings, sender, undecided)
    database.onQuery = this.#compatibility.note
    const connection = new Connection(database, state.session)
    if (state.hasTransaction) connection.resumeLostTransaction(expired)
    return new Stream(connection)
  }

  #wake(baton: string): Stream | undefined {
    const stream = this.#idle.get(baton)?.stream
    this.#idle.delete(baton)
    this.#storedLength -= stream?.storedLength ?? 0
    return stream
  }

  /** @returns the baton as JSON. */
  #keep(stream: Stream): string {
    if (stream.isClosed) return 'null'
    const { connection } = stream
    connection.noteReply()
    const baton = newBaton({
      session: connection.state,
      hasTransaction: connection.mode !== 'autocommit',
    })
    // Its client is told to store them again.
    if (heapCosts.character * (this.#storedLength + stream.storedLength) > requestHeapBytes / 4)
      stream.forgetTexts()
    if (stream.needsKeeping) {
      this.#idle.set(baton, { stream, sinceMs: performance.now() })
      this.#storedLength += stream.storedLength
    }
    return `"${baton}"`
  }
}

export const responseOf = ({ status, code, message }: ProtocolError): HranaResponse => ({
  status,
  body: JSON.stringify({ code, message }),
})

export const requestTooLarge = (): ProtocolError =>
  new ProtocolError(`the request exceeds ${requestBytesMax / 2 ** 20} MiB; send it in parts`, {
    status: 413,
    code: 'SQLITE_TOOBIG',
  })

/** The brackets, commas and colons outside strings. Each stands for a value that parsing creates. */
function countSigns(json: string): number {
  let count = 0
  let isInString = false
  for (let at = 0; at < json.length; at++) {
    const sign = json[at]
    if (sign === '"') isInString = !isInString
    else if (isInString) at += sign === '\\' ? 1 : 0
    else if (sign === '{' || sign === '[' || sign === ',' || sign === ':') count += 1
  }
  return count
}

function parse(body: string): Json {
  let value: unknown
  try {
    value = JSON.parse(body)
  } catch {
    throw new ProtocolError('the body of the request is not JSON')
  }
  return readObject(value, 'the body')
}
