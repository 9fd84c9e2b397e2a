import type net from 'node:net'

/** Bounds the connections of a server without letting silent ones keep others out.
 *
 *  `maxConnections` of Node.js drops the newest connection, so anybody who can reach a port can occupy it without a certificate.
 *  Here the oldest unprotected connection of the host that has the most of them is dropped. */
export class ConnectionLimit {
  readonly #countMax: number
  /** By `keyOf`. */
  readonly #connections = new Map<string | net.Socket, Connection>()
  /** By remote host, the oldest first. */
  readonly #unprotected = new Map<string, Set<Connection>>()

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  /** Counts the connections of a server from the moment that they are accepted, before any handshake. */
  watch(server: net.Server): void {
    server.prependListener('connection', (socket: net.Socket) => this.#add(socket))
  }

  /** Keeps a connection from being dropped. @returns what ends the protection. */
  protect(socket: net.Socket): () => void {
    const connection = this.#connections.get(keyOf(socket))
    if (connection === undefined) return () => undefined
    this.#unlist(connection)
    return () => {
      if (this.#connections.get(connection.key) === connection) this.#list(connection)
    }
  }

  /** A server that closes would otherwise wait for stalled handshakes. */
  dropUnprotected(): void {
    for (const ofHost of this.#unprotected.values()) for (const each of ofHost) this.#drop(each)
  }

  #add(socket: net.Socket): void {
    const connection = { socket, key: keyOf(socket), host: socket.remoteAddress ?? '' }
    this.#connections.set(connection.key, connection)
    this.#list(connection)
    socket.once('close', () => this.#drop(connection))
    if (this.#connections.size <= this.#countMax) return
    const [oldest] = [...this.#unprotected.values()].reduce((a, b) => (b.size > a.size ? b : a))
    if (oldest !== undefined) this.#drop(oldest)
  }

  #drop(connection: Connection): void {
    const { key, socket } = connection
    if (this.#connections.get(key) === connection) this.#connections.delete(key)
    this.#unlist(connection)
    socket.destroy()
  }

  #list(connection: Connection): void {
    const ofHost = this.#unprotected.get(connection.host) ?? new Set()
    this.#unprotected.set(connection.host, ofHost.add(connection))
  }

  #unlist(connection: Connection): void {
    const ofHost = this.#unprotected.get(connection.host)
    ofHost?.delete(connection)
    if (ofHost?.size === 0) this.#unprotected.delete(connection.host)
  }
}

interface Connection {
  readonly socket: net.Socket
  readonly key: string | net.Socket
  readonly host: string
}

/** Only its addresses link a TLS socket to the accepted one. A socket in the file system has none, and never uses TLS. */
function keyOf(socket: net.Socket): string | net.Socket {
  const { remoteAddress, remotePort, localAddress, localPort } = socket
  if (remotePort === undefined) return socket
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`
}
