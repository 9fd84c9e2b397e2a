/** Hrana over HTTP for one partition, without a listener: docs/reference/sql-access.md. */
import type { SqlPartition } from '../../machine/entries/sql-partition.js'
import type { StepError } from '../statements/steps.js'
import { newBaton, stateOfBaton } from './baton.js'
import { Connection } from '../sessions/connection.js'
import {
  cursorEntriesOf,
  ProtocolError,
  readList,
  readObject,
  readText,
  stringify,
} from './messages.js'
import type { Json } from './messages.js'
import { RemoteDatabase } from '../sessions/remote-database.js'
import { Stream } from './stream.js'

export interface HranaResponse {
  readonly status: number
  /** JSON, or lines of JSON. */
  readonly body: string
}

export const requestBytesMax = 16 * 1024 * 1024
const streamsMax = 4_096
/** The leader ends an idle transaction much earlier, so an expired stream holds nothing there. */
const streamIdleMs = 60_000

const expired: StepError = {
  code: 'STREAM_EXPIRED',
  message: `the stream was idle for ${streamIdleMs / 1000} s, or its server has restarted, so its transaction was rolled back unless it had committed; send ROLLBACK, and run it again`,
}

export class HranaServer {
  readonly #database: RemoteDatabase
  /** The streams that have a transaction or stored SQL between two requests, by baton, with the one that has waited longest first. */
  readonly #idle = new Map<string, { readonly stream: Stream; readonly sinceMs: number }>()
  #busyCount = 0

  constructor(partition: SqlPartition, staleMs = 0) {
    this.#database = new RemoteDatabase(partition, staleMs)
  }

  async answer(method: string, path: string, body: string): Promise<HranaResponse> {
    if (method === 'GET' && /^\/v[23]$/.test(path)) return { status: 200, body: '{}' }
    try {
      if (method !== 'POST' || !/^\/(v[23]\/pipeline|v3\/cursor)$/.test(path)) {
        const message =
          'this server speaks Hrana over HTTP in JSON; use POST /v2/pipeline or /v3/pipeline, with an http: or https: URL'
        throw new ProtocolError(message, { status: 404, code: 'NOT_FOUND' })
      }
      if (body.length > requestBytesMax) throw requestTooLarge()
      return { status: 200, body: await this.#serve(parse(body), path) }
    } catch (error) {
      if (error instanceof ProtocolError) return responseOf(error)
      throw error
    }
  }

  /** Rolls back the transactions of idle streams, which would hold up other writers until their idle limit. */
  async closeStreams(): Promise<void> {
    const idle = [...this.#idle.values()]
    this.#idle.clear()
    await Promise.all(idle.map(({ stream }) => stream.close()))
  }

  async #serve(request: Json, path: string): Promise<string> {
    const stream = this.#take(request['baton'] ?? null)
    this.#busyCount += 1
    try {
      if (path === '/v3/cursor') {
        const entries = cursorEntriesOf(await stream.runBatch(request['batch']))
        return [this.#keep(stream), ...entries].map((line) => `${stringify(line)}\n`).join('')
      }
      const results: Json[] = []
      for (const each of readList(request['requests'], 'requests'))
        results.push(await stream.answer(readObject(each, 'a request')))
      return stringify({ ...this.#keep(stream), results })
    } catch (error) {
      await stream.close()
      throw error
    } finally {
      this.#busyCount -= 1
    }
  }

  #take(given: unknown): Stream {
    const oldestMs = performance.now() - streamIdleMs
    for (const [baton, { sinceMs }] of this.#idle) {
      if (sinceMs > oldestMs) break
      this.#idle.delete(baton)
    }
    if (given === null) return this.#open(new Connection(this.#database))
    const baton = readText(given, 'baton')
    const found = this.#idle.get(baton)
    this.#idle.delete(baton)
    if (found !== undefined) return found.stream
    const state = stateOfBaton(baton)
    if (state !== null) return this.#open(Connection.resume(this.#database, state, expired))
    const message = 'the baton is not from this version of the server; open a new connection'
    throw new ProtocolError(message, { code: expired.code })
  }

  #open(connection: Connection): Stream {
    if (this.#idle.size + this.#busyCount < streamsMax) return new Stream(connection)
    const message = `${streamsMax} streams are open; close connections and transactions when they are done`
    throw new ProtocolError(message, { status: 503, code: 'SQLITE_BUSY' })
  }

  #keep(stream: Stream): Json {
    if (stream.isClosed) return { baton: null, base_url: null }
    stream.connection.noteReply()
    const baton = newBaton(stream.connection.state)
    if (stream.needsKeeping) this.#idle.set(baton, { stream, sinceMs: performance.now() })
    return { baton, base_url: null }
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

function parse(body: string): Json {
  let value: unknown
  try {
    value = JSON.parse(body)
  } catch {
    throw new ProtocolError('the body of the request is not JSON')
  }
  return readObject(value, 'the body')
}
