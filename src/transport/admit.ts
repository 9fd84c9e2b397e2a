import type net from 'node:net'
import type { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'

import { ClustorError } from '../base/errors.js'
import { anyNode } from '../security/admission.js'
import type { Admitted } from '../security/admission.js'
import type { Credentials } from '../security/credentials.js'
import type { FramedSocket } from './wire/framed-socket.js'
import type { Timer, Timers } from '../base/timers.js'
import { speaksNoTls } from './plain-connections.js'

/** Without certificates whoever reaches the port may do everything; a node listens so on its own machine only. */
export const trusted: Admitted = {
  name: 'local',
  role: 'admin',
  node: null,
  validUntilMs: Infinity,
}
const timerMsMax = 2 ** 31 - 1

/** Lets the other end of an accepted connection through the gate, for as long as its certificate is valid.
 *  @returns null when it was refused; it has been told why. */
export function admitOrRefuse(
  raw: net.Socket,
  socket: FramedSocket,
  credentials: Credentials | undefined,
  timers: Timers,
): Admitted | null {
  if (credentials === undefined) return trusted
  try {
    if (!(raw instanceof TLSSocket)) throw speaksNoTls()
    const caller = credentials.admit(raw)
    const ending = endWithCertificate(socket, caller, timers)
    raw.once('close', () => ending.cancel())
    endWhenRevoked(raw, socket, credentials)
    return caller
  } catch (error) {
    if (!(error instanceof ClustorError)) throw error
    socket.refuse(error)
    return null
  }
}

/** Ends a connection with its certificate, on whichever side it was opened. */
export function endWhenRevoked(
  raw: net.Socket,
  socket: FramedSocket,
  credentials: Credentials | undefined,
): void {
  if (!(raw instanceof TLSSocket)) return
  credentials?.watch(raw, () => refuseRevoked(socket))
}

/** Admits a node's connection to itself as its peers would: with its certificate, for as long as that is valid. @throws ERR_CERTIFICATE */
export function admitSelf(
  raw: Duplex,
  socket: FramedSocket,
  credentials: Credentials,
  timers: Timers,
): Admitted {
  const caller = credentials.admitSelf()
  const ending = endWithCertificate(socket, caller, timers)
  raw.once('close', () => ending.cancel())
  credentials.watchCertificate(credentials.certificate, raw, () => refuseRevoked(socket))
  return caller
}

function refuseRevoked(socket: FramedSocket): void {
  const message = 'the certificate used for this connection was revoked'
  socket.refuse(new ClustorError('ERR_CERTIFICATE', message, { fields: { check: 'revoked' } }))
}

function endWithCertificate(socket: FramedSocket, caller: Admitted, timers: Timers): Timer {
  let timer: Timer
  const look = (): void => {
    const leftMs = caller.validUntilMs - Date.now()
    if (leftMs > 0) {
      timer = timers.after(Math.min(leftMs, timerMsMax), look)
      return
    }
    const message = `the certificate of ${caller.name} has expired; reconnect with a renewed one`
    // Who has a newer one connects again, and asks again what was not answered.
    socket.refuse(new ClustorError('ERR_CONNECTION_LOST', message, { outcome: 'unknown' }))
  }
  timer = timers.after(0, look)
  return { cancel: () => timer.cancel() }
}

/** What a node answers to who has a certificate, but not that of the node that it says it is. */
export function assertSameNode(caller: Admitted, node: string): void {
  if (caller === trusted || caller.node === node || caller.node === anyNode) return
  const message = `${caller.name} claims to be node ${node}, which does not match its certificate`
  throw new ClustorError('ERR_CERTIFICATE', message, { fields: { check: 'identity', node } })
}

export const isNode = (caller: Admitted): boolean => caller === trusted || caller.node !== null

/** Only nodes talk to nodes. */
export function assertNode(caller: Admitted): void {
  if (isNode(caller)) return
  const message = `${caller.name} is not a node; connect to the client port instead`
  throw new ClustorError('ERR_CERTIFICATE', message, { fields: { check: 'identity' } })
}
