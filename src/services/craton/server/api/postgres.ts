import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { CratonError } from '../../core/errors.js'
import { errorFrame, frame, frameHeadBytes, takeText, typeOf } from '../../sql/frames.js'
import { toCratonError } from '../cluster/replica.js'
import type { Services } from '../services.js'
import { runQuery } from '../tables/query.js'
import { Session, welcome } from '../tables/session.js'
import { admitToTenant } from './admission.js'
import { started } from '../routes/probes.js'

const sslRequest = 80877103
const gssRequest = 80877104
const cancelRequest = 80877102
const clearTextPassword = Buffer.of(0, 0, 0, 3)
const greetingBytesMax = 10_000
const messageBytesMax = 16 * 1024 * 1024

/** Lets clients of PostgreSQL in: the database is their tenant, the password an API key. */
export class PostgresClients {
  readonly #services: () => Services | null
  /** By the key that cancels their statements. */
  readonly #sessions = new Map<string, Session>()

  constructor(services: () => Services | null) {
    this.#services = services
  }

  /** @param secure takes over a connection that asks for TLS; null when there is none. */
  accept(socket: Socket, secure: (() => void) | null): void {
    this.#greet(socket, secure).catch((error: unknown) => {
      socket.end(errorFrame(toCratonError(error)), () => socket.destroy())
    })
  }

  async #greet(socket: Socket, secure: (() => void) | null): Promise<void> {
    const greeting = await readMessage(socket, 4, greetingBytesMax)
    const code = greeting.readUInt32BE(4)
    if (code === sslRequest && secure !== null) {
      socket.write('S', secure)
    } else if (code === sslRequest || code === gssRequest) {
      socket.write('N')
      this.accept(socket, secure)
    } else {
      if (code === cancelRequest) this.#sessions.get(greeting.toString('hex', 8))?.cancel()
      else await this.#serve(socket, await this.#admit(socket, databaseOf(greeting)))
      socket.destroySoon()
    }
  }

  async #admit(socket: Socket, database: string): Promise<Session> {
    const services = started(this.#services())
    const { gate, rateLimit, replica } = services
    const caller =
      gate.callerOfSql(socket, null) ?? gate.callerOfSql(socket, await askPassword(socket))
    if (caller === null)
      throw new CratonError(
        'unauthenticated',
        'the password must be an API key, unless the connection has a client certificate',
      )
    const tenant = admitToTenant(services, caller, 'read', database)
    return new Session(async (query, signal) => {
      rateLimit.take(`${caller.name} ${socket.remoteAddress ?? ''}`, Date.now())
      await replica.barrier()
      return runQuery(services, tenant, query, { position: replica.log.size - 1, signal })
    })
  }

  async #serve(socket: Socket, session: Session): Promise<void> {
    const key = randomBytes(8)
    this.#sessions.set(key.toString('hex'), session)
    socket.setTimeout(0)
    try {
      await send(socket, [...welcome(key), session.ready()])
      for (;;) {
        const message = await readMessage(socket, frameHeadBytes, messageBytesMax)
        if (typeOf(message) === 'X') return
        await send(socket, await session.answer(message))
      }
    } finally {
      this.#sessions.delete(key.toString('hex'))
    }
  }
}

function databaseOf(greeting: Buffer): string {
  const words = greeting.toString('utf8', 8).split('\0')
  const valueOf = (name: string): string | undefined =>
    words.find((_, index) => index % 2 === 1 && words[index - 1] === name)
  return valueOf('database') ?? valueOf('user') ?? ''
}

async function askPassword(socket: Socket): Promise<string> {
  socket.write(frame('R', clearTextPassword))
  const message = await readMessage(socket, frameHeadBytes, greetingBytesMax)
  return takeText(message.subarray(frameHeadBytes))[0]
}

/** Waits for a client that reads slowly. */
const send = (socket: Socket, messages: readonly Buffer[]): Promise<unknown> =>
  new Promise((resolve) => socket.write(Buffer.concat(messages), resolve))

/** Reads one message and leaves what follows it in the socket. @param headBytes up to the end of its length. */
async function readMessage(socket: Socket, headBytes: number, bytesMax: number): Promise<Buffer> {
  const head = await readBytes(socket, headBytes)
  const bytes = head.readUInt32BE(headBytes - 4) - 4
  if (bytes < 0 || bytes > bytesMax) {
    throw new CratonError(
      'invalid_request',
      `a message has ${bytes} bytes; at most ${bytesMax} are read`,
    )
  }
  return bytes === 0 ? head : Buffer.concat([head, await readBytes(socket, bytes)])
}

function readBytes(socket: Socket, bytes: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const read = (): void => {
      const data = socket.read(bytes) as Buffer | null
      if (data === null && !socket.destroyed) return
      socket.off('readable', read).off('close', read)
      if (data?.length === bytes) resolve(data)
      else reject(new CratonError('invalid_request', 'the client went'))
    }
    socket.on('readable', read).on('close', read)
    read()
  })
}
