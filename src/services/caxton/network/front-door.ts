import { createHash, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:net'
import type { Server, Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { Caller } from 'clustor/admin'
import type { Credentials } from '../security/credentials.js'

const tlsHandshake = 0x16

/** One port for TLS and plain HTTP: the first byte tells. Other nodes come with certificates; plain requests are for processes of
 *  this machine, and for probes. */
export class FrontDoor {
  readonly #server: Server

  readonly #sockets: ReadonlySet<Socket>

  private constructor(server: Server, sockets: ReadonlySet<Socket>) {
    this.#server = server
    this.#sockets = sockets
  }

  static async open(
    listen: string,
    credentials: Credentials,
    accept: (socket: Socket) => void,
  ): Promise<FrontDoor> {
    const sockets = new Set<Socket>()
    const server = createServer((socket) => {
      sockets.add(socket)
      socket.on('close', () => sockets.delete(socket))
      socket.on('error', () => socket.destroy())
      socket.once('data', (first) => {
        socket.pause()
        socket.unshift(first)
        if (first[0] === tlsHandshake) acceptTls(socket, credentials, accept)
        else accept(socket)
        process.nextTick(() => socket.resume())
      })
    })
    const { hostname, port } = new URL(`http://${listen}`)
    server.listen(Number(port === '' ? '80' : port), hostname)
    await once(server, 'listening')
    return new FrontDoor(server, sockets)
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    const closed = once(this.#server, 'close')
    this.#server.close()
    await closed
  }
}

function acceptTls(
  socket: Socket,
  { context }: Credentials,
  accept: (socket: Socket) => void,
): void {
  const secure = new TLSSocket(socket, {
    isServer: true,
    secureContext: context,
    requestCert: true,
    rejectUnauthorized: false,
  })
  secure.on('error', () => secure.destroy())
  secure.once('secure', () => accept(secure))
}

/** Who shows a certificate of the cluster's authority, or one of the configured keys, administers the node. */
export function callerOf(
  { socket, headers }: IncomingMessage,
  keys: readonly string[],
): Caller | null {
  if (socket instanceof TLSSocket && isTrusted(socket)) {
    const { CN: name } = socket.getPeerCertificate().subject
    return { name: String(name), role: 'admin' }
  }
  // A key that travels in the open is nobody's any more.
  if (!(socket instanceof TLSSocket) && !isOfThisMachine(socket)) return null
  const given = headers.authorization?.replace(/^Bearer /, '')
  const isKnown = given !== undefined && keys.some((key) => isEqual(key, given))
  return isKnown ? { name: 'api key', role: 'admin' } : null
}

export const isOfThisMachine = ({ remoteAddress = '' }: Socket): boolean =>
  /^((::ffff:)?127\.|::1$)/.test(remoteAddress)

/** A socket that was wrapped by hand keeps the verdict of its handshake to itself; null is a certificate that holds. */
function isTrusted(socket: TLSSocket): boolean {
  const { ssl } = socket as unknown as { ssl: { verifyError(): Error | null } }
  return socket.getPeerX509Certificate() !== undefined && ssl.verifyError() === null
}

/** Takes as long for a wrong key as for the right one. */
function isEqual(key: string, given: string): boolean {
  const [left, right] = [key, given].map((text) => createHash('sha256').update(text).digest())
  return left !== undefined && right !== undefined && timingSafeEqual(left, right)
}
