import type net from 'node:net'
import type tls from 'node:tls'

import { ClustorError } from '../base/errors.js'

/** A TLS connection begins with a handshake record of major version 3 (RFC 8446 §5.1). */
const tlsHead = Buffer.of(0x16, 0x03)
/** In each of our protocols the caller speaks first. */
const silentMsMax = 5_000

/** Lets a TLS server hand connections that speak no TLS to somebody who can answer them: a failed handshake explains nothing. */
export function divertPlain(server: tls.Server, onPlain: (socket: net.Socket) => void): void {
  const handshakes = server.listeners('connection')
  server.removeAllListeners('connection')
  server.on('connection', (socket: net.Socket) => {
    peek(socket, silentMsMax, (head) => {
      if (isTlsHandshake(head)) {
        for (const handshake of handshakes) Reflect.apply(handshake, server, [socket])
      } else {
        onPlain(socket)
        socket.resume()
      }
    })
  })
}

/** The refusal of a caller who speaks no TLS where a certificate is needed. */
export const speaksNoTls = (): ClustorError =>
  new ClustorError(
    'ERR_CERTIFICATE',
    'the node requires TLS with a client certificate: create one with clustor security issue, and pass it with --identity',
    { fields: { check: 'missing' } },
  )

export const isTlsHandshake = (head: Buffer): boolean =>
  head.equals(tlsHead.subarray(0, head.length))

/** Passes on the first one or two bytes of a connection, and leaves it paused with all its data unread. */
export function peek(socket: net.Socket, timeoutMs: number, onHead: (head: Buffer) => void): void {
  const silence = setTimeout(() => socket.destroy(), timeoutMs)
  socket.on('error', () => socket.destroy())
  socket.once('close', () => clearTimeout(silence))
  socket.once('data', (chunk: Buffer) => {
    clearTimeout(silence)
    socket.pause().unshift(chunk)
    onHead(chunk.subarray(0, tlsHead.length))
  })
  socket.resume()
}
