import type { Server as HttpServer } from 'node:http'
import type { Socket } from 'node:net'
import { connect, createServer } from 'node:net'
import { TLSSocket, createSecureContext } from 'node:tls'
import { CratonError } from '../../core/errors.js'
import { errorMessage, frame } from '../../sql/wire.js'
import { refuseForeignTenant } from '../config/directory.js'
import { admit } from './gate.js'
import type { Services } from '../services.js'

const sslRequest = 80877103
const gssRequest = 80877104
const cancelRequest = 80877102
const messageBytesMax = 10_000
const tlsHandshake = 0x16

/** One port for `curl` and `psql`: what a client speaks, its first byte tells. PostgreSQL's greeting begins with its length, whose
 *  first byte is 0; a TLS handshake with 22; HTTP with a letter. */
export function createFront(services: Services, http: HttpServer): ReturnType<typeof createServer> {
  const accept = (socket: Socket): void => {
    socket.on('error', () => socket.destroy())
    socket.once('data', (data: Buffer) => {
      socket.pause()
      socket.unshift(data)
      const [first] = data
      if (first === 0) {
        greet(services, socket).catch((error: unknown) => {
          socket.end(errorMessage(toSqlError(error)))
        })
      } else if (first === tlsHandshake && services.tls !== null) accept(secure(services, socket))
      else http.emit('connection', socket)
      socket.resume()
    })
  }
  return createServer(accept)
}

const secure = ({ tls }: Services, socket: Socket): TLSSocket =>
  new TLSSocket(socket, { isServer: true, secureContext: createSecureContext(tls ?? {}), ...tls })

/** Answers the greeting of a PostgreSQL client, and connects it with the tables of its tenant. */
async function greet(services: Services, socket: Socket): Promise<void> {
  const greeting = await readMessage(socket, 0)
  const code = greeting.readUInt32BE(4)
  if (code === cancelRequest) {
    socket.end()
  } else if (code === sslRequest && services.tls !== null) {
    socket.write('S')
    const secured = secure(services, socket)
    secured.on('error', () => socket.destroy())
    await greet(services, secured)
  } else if (code === sslRequest || code === gssRequest) {
    socket.write('N')
    await greet(services, socket)
  } else await open(services, socket, greeting)
}

async function open(services: Services, socket: Socket, greeting: Buffer): Promise<void> {
  const { config, tenants, databases, gate } = services
  const words = greeting.toString('utf8', 8).split('\0')
  const valueOf = (name: string): string | undefined =>
    words.find((_, index) => index % 2 === 1 && words[index - 1] === name)
  const name = valueOf('database') ?? valueOf('user') ?? ''
  refuseForeignTenant(config, name)
  const tenant = findTenant(tenants, name)
  const caller =
    gate.callerOfSql(socket, null) ?? gate.callerOfSql(socket, await askPassword(socket))
  if (caller === null) throw new CratonError('unauthenticated', 'the password must be an API key')
  admit(caller, 'read', tenant)

  const { socket: path } = await (await databases.get(tenant)).ready
  const tables = connect(path)
  tables.on('error', () => socket.destroy())
  tables.once('close', () => socket.destroy())
  socket.once('close', () => tables.destroy())
  socket.pipe(tables).pipe(socket)
}

async function askPassword(socket: Socket): Promise<string> {
  const clearText = Buffer.alloc(4)
  clearText.writeUInt32BE(3)
  socket.write(frame('R', clearText))
  const message = await readMessage(socket, 1)
  return message.toString('utf8', 5, message.length - 1)
}

/** Reads one message and leaves what follows it in the socket.
 *  @param typeBytes what stands before the length. */
function readMessage(socket: Socket, typeBytes: 0 | 1): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const read = (): void => {
      const head = socket.read(typeBytes + 4) as Buffer | null
      if (head === null) return
      const bytes = typeBytes + head.readUInt32BE(typeBytes)
      socket.unshift(head)
      if (bytes > messageBytesMax || bytes < typeBytes + 4) end(new Error('this is no greeting'))
      const message = socket.read(bytes) as Buffer | null
      if (message !== null) end(null, message)
    }
    const end = (error: Error | null, message: Buffer = Buffer.alloc(0)): void => {
      socket.off('readable', read)
      socket.off('close', gone)
      if (error === null) resolve(message)
      else reject(error)
    }
    const gone = (): void => {
      end(new Error('the client went'))
    }
    socket.on('readable', read)
    socket.once('close', gone)
  })
}

function findTenant(tenants: Services['tenants'], name: string): number {
  try {
    return tenants.find(name).id
  } catch {
    const known = tenants.list().map((tenant) => tenant.name)
    const message = `there is no tenant ${name}; the database to connect to is one of: ${known.slice(0, 10).join(', ')}`
    throw new CratonError('not_found', message, { sqlstate: '3D000' })
  }
}

/** What keeps a client out, with an SQLSTATE that its driver knows. */
function toSqlError(error: unknown): CratonError {
  const { message, code, fields } = error as CratonError
  const sqlstate = code === 'unauthenticated' || code === 'forbidden' ? '28000' : '08006'
  return new CratonError(code, message, { sqlstate, ...fields })
}
