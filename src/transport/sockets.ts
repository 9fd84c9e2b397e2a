/** The one place where sockets are made. */
import net from 'node:net'
import tls from 'node:tls'

import { ClustorError } from '../base/errors.js'
import type { Credentials } from '../security/credentials.js'
import type { ConnectionLimit } from './connection-limit.js'
import { hostLookup } from './host-lookup.js'
import { divertPlain } from './plain-connections.js'
import { connectPathOf, listenAtFile } from './socket-file.js'

/** A host and a port. */
export interface Address {
  readonly host: string
  readonly port: number
}

/** A socket in the file system: who may open the file may connect. */
export interface SocketFile {
  readonly path: string
}

/** Where somebody listens. */
export type Place = Address | SocketFile

const socketFilePrefix = 'unix:'

/** The text that parsePlace reads as a socket in the file system. */
export const formatSocketFile = (path: string): string => `${socketFilePrefix}${path}`

/** Reads `host:port` or `unix:PATH`. @throws ERR_INVALID_ARGUMENT */
export const parsePlace = (text: string): Place =>
  text.startsWith(socketFilePrefix)
    ? { path: text.slice(socketFilePrefix.length) }
    : parseAddress(text)

const addressPattern = /^(?:\[([^\]]+)\]|([^:[\]]+)):(\d{1,5})$/

/** Reads `host:port`; an IPv6 host stands in brackets. @throws ERR_INVALID_ARGUMENT */
export function parseAddress(text: string): Address {
  const match = addressPattern.exec(text)
  const host = match?.[1] ?? match?.[2]
  const port = Number(match?.[3])
  if (host !== undefined && port <= 65_535) return { host, port }
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    `"${text}" is not a valid address; use host:port`,
    {
      fields: { address: text },
    },
  )
}

/** Whether parseAddress takes it. */
export const isAddress = (text: string): boolean =>
  Number(addressPattern.exec(text)?.[3] ?? Infinity) <= 65_535

/** The reverse of parseAddress. */
export const formatAddress = ({ host, port }: Address): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`

/** Whether only processes of this machine reach an address. */
export const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || /^(::ffff:)?127(\.\d+){3}$/.test(host)

/** Begins to connect.
 *  @param secure has no meaning for a socket in the file system.
 *  @param onReady runs when bytes can be sent, under TLS after its handshake. */
export function dialSocket(
  address: Place,
  secure: tls.ConnectionOptions | undefined,
  onReady: () => void,
): net.Socket {
  if ('path' in address) return net.connect({ path: connectPathOf(address.path) }, onReady)
  const { lookup } = hostLookup
  const socket =
    secure === undefined
      ? net.connect({ ...address, lookup, noDelay: true }, onReady)
      : tls.connect({ ...secure, ...address, lookup }, onReady)
  socket.setNoDelay(true)
  return socket
}

/** Adds to the error of an attempt to connect what the host name has resolved to, because a stale record looks like a firewall. */
export function withResolvedAddress(error: ClustorError, address: string): ClustorError {
  const host = isAddress(address) ? parseAddress(address).host : ''
  const resolved = hostLookup.lastAddressesOf(host)
  if (resolved.length === 0 || error.code === 'ERR_CLOSED') return error
  const { code, message, outcome, cause, fields } = error
  return new ClustorError(code, `${message} (${host} resolved to ${resolved.join(' and ')})`, {
    outcome,
    cause,
    fields,
  })
}

/** How to listen. */
export interface ListenOptions {
  readonly limit: ConnectionLimit
  /** Absent: plain TCP. */
  readonly credentials?: Credentials | undefined
}

/** Listens, and hands out connections, under TLS after its handshake.
 *  @throws ERR_IO with fields address and errno when the address cannot be had. */
export async function listenOn(
  address: Place,
  { limit, credentials }: ListenOptions,
  onSocket: (socket: net.Socket) => void,
): Promise<net.Server> {
  const server =
    credentials === undefined
      ? net.createServer({ noDelay: true }, onSocket)
      : listenSecurely(credentials, onSocket)
  limit.watch(server)
  return startListening(server, address)
}

/** Lets a server listen. @throws ERR_IO with fields address and errno when the address cannot be had. */
export async function startListening<Server extends net.Server>(
  server: Server,
  address: Place,
): Promise<Server> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => reject(cannotListen(address, cause)))
    if ('path' in address) listenAtFile(server, address.path, resolve)
    // Without `exclusive`, the workers of node:cluster would share the port.
    else server.listen({ ...address, exclusive: true }, resolve)
  })
  return server
}

/** @throws ERR_IO as `startListening`, if the address cannot be listened on now. */
export async function assertAddressFree(address: Place): Promise<void> {
  const probe = net.createServer((socket) => socket.destroy())
  await closeServer(await startListening(probe, address))
}

function listenSecurely(
  credentials: Credentials,
  onSocket: (socket: net.Socket) => void,
): tls.Server {
  const server = tls.createServer({ ...credentials.listenOptions(), noDelay: true }, onSocket)
  credentials.follow(server)
  // The gate refuses plain connections, in words that they can read.
  divertPlain(server, onSocket)
  // Whoever speaks an older TLS is gone already; there is nobody to tell.
  server.on('tlsClientError', (_error, socket) => socket.destroy())
  return server
}

/** Where a server listens: the port that the system chose for port 0. */
export function listeningAddress(server: net.Server): string {
  const address = server.address()
  if (typeof address === 'string' || address === null) return ''
  return formatAddress({ host: address.address, port: address.port })
}

/** Stops listening; resolves when every connection has ended. */
export const closeServer = (server: net.Server): Promise<void> =>
  new Promise((resolve) => server.close(() => resolve()))

function cannotListen(address: Place, cause: NodeJS.ErrnoException): ClustorError {
  const shown = 'path' in address ? address.path : formatAddress(address)
  const remedy =
    cause.code === 'EADDRINUSE'
      ? '; stop the process that uses it, or choose another address. For hot reloads and node:cluster, see docs/guide/frameworks.md'
      : ''
  return new ClustorError('ERR_IO', `cannot listen on ${shown}: ${cause.message}${remedy}`, {
    cause,
    fields: { address: shown, errno: cause.code },
  })
}
