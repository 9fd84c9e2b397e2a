import type { Server as HttpServer } from 'node:http'
import type { Server, Socket } from 'node:net'
import { createServer } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import type { ServerTls } from '../config/tls.js'
import type { PostgresClients } from './postgres.js'

const tlsHandshake = 0x16
/** How long a client may be silent before it has said who it is. */
const greetingMs = 60_000

/** One port for `curl` and `psql`: what a client speaks, its first byte tells. PostgreSQL's greeting begins with its length, whose
 *  first byte is 0; a TLS handshake with 22; HTTP with a letter.
 *  @param postgres null on a port without SQL. */
export function createFront(
  tls: ServerTls | null,
  http: HttpServer,
  postgres: PostgresClients | null,
): Server {
  // Only the sockets of a TLS server have their client's certificate verified.
  const secured =
    tls &&
    createTlsServer(tls, (socket) => {
      accept(socket, null)
    })
  const accept = (socket: Socket, upgrade: Server | null): void => {
    const secure = upgrade && (() => upgrade.emit('connection', socket.setTimeout(0)))
    socket.on('error', () => socket.destroy())
    socket.setTimeout(greetingMs, () => socket.destroy())
    socket.once('data', (data: Buffer) => {
      socket.pause().unshift(data)
      if (data[0] === 0 && postgres !== null) postgres.accept(socket, secure)
      else if (data[0] === tlsHandshake && secure !== null) secure()
      else {
        http.emit('connection', socket)
        socket.resume()
      }
    })
  }
  return createServer({ noDelay: true, keepAlive: true }, (socket) => {
    accept(socket, secured)
  })
}
