import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { CratonError } from '../../core/errors.js'
import { errorFrame, frame, frameHeadBytes, takeText, typeOf } from '../../sql/frames.js'
import { toCratonError } from '../cluster/replica.js'
import type { Services } from '../services.js'
import { Session } from '../session/session.js'
import { measured, positionIn, runRead } from '../tables/query.js'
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
      socket.end(errorFrame(toCratonError(error), 'FATAL'), () => socket.destroy())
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
      else await this.#serve(socket, parametersOf(greeting))
      socket.destroySoon()
    }
  }

  async #admit(socket: Socket, services: Services, database: string): Promise<Session> {
    const { gate, rateLimit, replica } = services
    const caller =
      gate.callerOfSql(socket, null) ?? gate.callerOfSql(socket, await askPassword(socket))
    if (caller === null)
      throw new CratonError(
        'unauthenticated',
        'the password must be an API key, unless the connection has a client certificate',
      )
    const tenant = admitToTenant(services, caller, 'read', database)
    const connection = services.databases.backend.connect()
    const position = async (): Promise<number> => {
      await replica.barrier()
      return replica.log.size - 1
    }
    const isAbandoned = (): boolean => socket.destroyed
    return new Session(
      {
        connection,
        positionOf: (unit, value) => positionIn(replica.log, unit, value),
        read: (read, options, emit) => {
          rateLimit.take(`${caller.name} ${socket.remoteAddress ?? ''}`, Date.now())
          const asked = { read, options: { ...options, isAbandoned } }
          return measured(services, undefined, () =>
            runRead(services, { tenant, connection, position }, asked, emit),
          )
        },
      },
      senderTo(socket),
    )
  }

  async #serve(socket: Socket, parameters: ReadonlyMap<string, string>): Promise<void> {
    const services = started(this.#services())
    const database = parameters.get('database') ?? parameters.get('user') ?? ''
    const session = await this.#admit(socket, services, database)
    const key = randomBytes(8)
    this.#sessions.set(key.toString('hex'), session)
    socket.setTimeout(0)
    try {
      const version = await services.databases.backend.version(parameters.get('application_name'))
      await session.start(parameters, version, key)
      for (;;) {
        const message = await nextMessage(socket, session)
        if (typeOf(message) === 'X') return
        await session.answer(message)
      }
    } finally {
      this.#sessions.delete(key.toString('hex'))
      await session.close()
    }
  }
}

function parametersOf(greeting: Buffer): Map<string, string> {
  const words = greeting.toString('utf8', 8).split('\0')
  const parameters = new Map<string, string>()
  for (let at = 0; (words[at] ?? '') !== ''; at += 2)
    parameters.set(words[at] ?? '', words[at + 1] ?? '')
  return parameters
}

/** @throws when the client stays silent for longer than its session allows. */
async function nextMessage(socket: Socket, { idleLimit }: Session): Promise<Buffer> {
  const message = readMessage(socket, frameHeadBytes, messageBytesMax)
  if (idleLimit.ms === Infinity) return message
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(idleLimit.error())
    }, idleLimit.ms)
    message.then(resolve, reject).finally(() => {
      clearTimeout(timer)
    })
  })
}

async function askPassword(socket: Socket): Promise<string> {
  socket.write(frame('R', clearTextPassword))
  const message = await readMessage(socket, frameHeadBytes, greetingBytesMax)
  return takeText(message.subarray(frameHeadBytes))[0]
}

/** Waits for a client that reads slowly. */
const senderTo =
  (socket: Socket) =>
  (messages: readonly Buffer[]): Promise<void> =>
    new Promise((resolve) =>
      socket.write(Buffer.concat(messages), () => {
        resolve()
      }),
    )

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
