import type pg from 'pg'
import {
  fieldOf,
  frame,
  frameHeadBytes,
  only,
  text,
  throwIfFailed,
  typeOf,
  valuesOf,
} from '../../sql/frames.js'
import type { Emit } from '../../sql/reading.js'
import { disconnect } from './cluster.js'

/** The connection ended. */
export class WireLost extends Error {
  /** The SQLSTATE of the server's last words, if it said any. */
  readonly sqlstate: string | undefined

  constructor(fatal: Buffer | undefined) {
    super(fatal === undefined ? 'the connection was lost' : fieldOf(fatal, 'M'))
    this.sqlstate = fatal === undefined ? undefined : fieldOf(fatal, 'C')
  }
}

/** A connection that `pg` has opened, with TLS and a password, and whose messages then pass unparsed between the server and a client. */
export class Wire {
  readonly database: string
  /** Of the last ReadyForQuery: `I` outside a transaction, `T` inside, `E` inside a failed one. */
  status = 'I'
  readonly #client: pg.Client
  #chunks: Buffer[] = []
  #bytes = 0
  /** How many bytes complete the next message. */
  #needed = frameHeadBytes
  #onChange: () => void = () => undefined

  constructor(client: pg.Client, database: string) {
    this.database = database
    this.#client = client
    const { stream } = client.connection
    stream.removeAllListeners('data')
    stream.on('close', () => {
      this.#onChange()
    })
    stream.on('data', (chunk: Buffer) => {
      this.#chunks.push(chunk)
      this.#bytes += chunk.length
      this.#onChange()
    })
  }

  get isOpen(): boolean {
    return !this.#client.connection.stream.destroyed
  }

  /** Sends messages and emits the answer, at the pace at which it is taken. @throws WireLost. */
  readonly exchange = async (messages: Buffer, emit: Emit): Promise<void> => {
    const { stream } = this.#client.connection
    if (this.isOpen) stream.write(messages)
    for (;;) {
      const answer = await this.#receive()
      const fatal = only('E', answer).find((error) => fieldOf(error, 'V') !== 'ERROR')
      if (answer.length === 0 || fatal !== undefined) {
        this.close()
        throw new WireLost(fatal)
      }
      stream.pause()
      try {
        await emit(answer)
      } finally {
        stream.resume()
      }
      const ready = answer.findLast((message) => typeOf(message) === 'Z')
      if (ready === undefined) continue
      this.status = ready.toString('latin1', frameHeadBytes)
      return
    }
  }

  /** @returns the first row. @throws sql_failed; WireLost. */
  async query(sql: string): Promise<(string | null)[]> {
    const answer: Buffer[] = []
    await this.exchange(frame('Q', text(sql)), (messages) => {
      answer.push(...messages)
    })
    throwIfFailed(answer)
    return only('D', answer).map(valuesOf)[0] ?? []
  }

  close(): void {
    disconnect(this.#client)
  }

  /** The whole messages that have come; none when the connection has ended. */
  async #receive(): Promise<Buffer[]> {
    for (;;) {
      const messages = this.#bytes < this.#needed ? [] : this.#split()
      if (messages.length > 0 || !this.isOpen) return messages
      await new Promise<void>((resolve) => {
        this.#onChange = resolve
      })
    }
  }

  #split(): Buffer[] {
    const messages: Buffer[] = []
    let rest = Buffer.concat(this.#chunks)
    for (;;) {
      this.#needed = rest.length < frameHeadBytes ? frameHeadBytes : 1 + rest.readUInt32BE(1)
      if (rest.length < this.#needed) break
      messages.push(rest.subarray(0, this.#needed))
      rest = rest.subarray(this.#needed)
    }
    this.#chunks = [rest]
    this.#bytes = rest.length
    return messages
  }
}
