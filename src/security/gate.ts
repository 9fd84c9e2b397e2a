/** Authenticates and authorizes the requests of every HTTP and PostgreSQL listener, of the engine and of programs built on it. */
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { ClustorError } from '../base/errors.js'
import { keysOf, warnUnknown } from '../options/check.js'
import type { CallGuard, GuardedCall } from './call-guard.js'
import { forbidden } from './call-guard.js'
import type { Credentials } from './credentials.js'
import type { Caller, CallerRole } from './identity.js'
import { mayDo } from './identity.js'
import type { LegacyAccess } from './legacy-access.js'
import { assertLocalHost, assertOwnOrigin } from './same-origin.js'

/** What a gate decides by. */
export interface GateOptions {
  /** The node's certificates, which know the cluster's roles and revocations. */
  readonly credentials: Credentials | undefined
  /** The node's audit log; absent for a listener that answers while no node is open. */
  readonly guard?: CallGuard
  /** The role of a caller without credentials on a loopback address. */
  readonly localRole: CallerRole
  /** The role of a caller without credentials on any address; `none` by default. */
  readonly anonymousRole?: CallerRole
  /** Whether a TLS caller without a valid certificate counts as a caller without credentials. By default it is refused. */
  readonly isCertificateOptional?: boolean
  /** The program's former access rules, applied while they are active. Default: none. */
  readonly legacy?: LegacyAccess | undefined
}

/** The part of a request that identifies its caller. A protocol without headers passes none. */
export interface GateRequest {
  /** The connection, which supplies the client certificate and the local address. */
  readonly socket: Socket
  /** Checked to reject cross-site browser requests; `{}` for a protocol without headers. */
  readonly headers: IncomingHttpHeaders
}

const gateKeys = keysOf<GateOptions>({
  credentials: 0,
  guard: 0,
  localRole: 0,
  anonymousRole: 0,
  isCertificateOptional: 0,
  legacy: 0,
})

/** A caller without credentials who gets no role. */
export const anybody: Caller = { name: 'anybody', role: 'none' }

/** Identifies callers by certificate or by address, and checks their roles. A program checks its own API keys first. */
export class Gate {
  readonly #options: GateOptions

  /** Creates the gate for one listener; an unknown option causes a warning. */
  constructor(options: GateOptions) {
    warnUnknown('Gate', options, gateKeys)
    this.#options = options
  }

  /** @throws ERR_CERTIFICATE for a rejected certificate; ERR_FORBIDDEN for a request from a page of another site. */
  identify(request: GateRequest): Caller {
    const { socket, headers } = request
    // Only the node's owner may open its Unix socket.
    if (isOnUnixSocket(socket)) return { name: 'local', role: 'admin' }
    const caller = socket instanceof TLSSocket ? this.#byCertificate(socket) : null
    if (caller === null) return this.#byAddress(request)
    // A browser presents its certificate whichever page makes the request.
    assertOwnOrigin(headers, ['https'])
    return caller
  }

  /** Checks the role for a call that is not audited unless it is refused.
   *  @throws ERR_FORBIDDEN; ERR_UNAVAILABLE while the node cannot check revocations. */
  authorize(caller: Caller, call: GuardedCall): void {
    this.#options.guard?.assertVerified(caller)
    if (mayDo(caller.role, call.needed)) return
    if (caller !== anybody) this.auditRefusal(caller, call)
    throw refusal(caller, call)
  }

  /** Records a refusal without waiting for the disk. A program calls it for a rule of its own, such as a tenant's limits. */
  auditRefusal(caller: Caller, call: GuardedCall): void {
    // The guard reports a failed write itself.
    this.#options.guard?.refused(caller, call).catch(() => undefined)
  }

  /** Checks the role for an administrative call, and resolves when the audit log has the call. @throws as `authorize` */
  async authorizeAudited(caller: Caller, call: GuardedCall): Promise<void> {
    const { guard } = this.#options
    if (guard === undefined) this.authorize(caller, call)
    else if (caller !== anybody) await guard.pass(caller, call)
    else {
      await guard.refused(caller, call)
      throw refusal(caller, call)
    }
  }

  #byCertificate(socket: TLSSocket): Caller | null {
    const { credentials, legacy, isCertificateOptional = false } = this.#options
    if (credentials === undefined) return null
    const isPresented = (): boolean => socket.getPeerX509Certificate() !== undefined
    if (isCertificateOptional && (!socket.authorized || !isPresented())) {
      // Without another way in, the caller should learn what is wrong with its certificate.
      if (this.#roleByAddress(socket) !== 'none' || !isPresented()) return null
    }
    return credentials.admit(socket, legacy?.isActive === true ? legacy : undefined)
  }

  #byAddress({ socket, headers }: GateRequest): Caller {
    const { anonymousRole = 'none', legacy } = this.#options
    const role = this.#roleByAddress(socket)
    if (anonymousRole !== 'none') {
      // A proxy may have terminated TLS.
      assertOwnOrigin(headers, ['http', 'https'])
      const caller = { name: 'anybody', role }
      if (!isOnLoopback(socket)) return caller
      if (legacy?.isActive === true) return legacy.admitHost(caller, headers)
      assertLocalHost(headers)
      return caller
    }
    if (role === 'none') return anybody
    assertLocalHost(headers)
    assertOwnOrigin(headers, [socket instanceof TLSSocket ? 'https' : 'http'])
    return { name: 'local', role }
  }

  #roleByAddress(socket: Socket): CallerRole {
    const { anonymousRole = 'none', localRole } = this.#options
    return anonymousRole === 'none' && isOnLoopback(socket) ? localRole : anonymousRole
  }
}

/** Whether a connection came by an address that only this machine reaches. */
export const isOnLoopback = ({ localAddress = '' }: Socket): boolean =>
  /^(::1$|(::ffff:)?127\.)/.test(localAddress)

/** A missing address would prove nothing: a TCP socket that is closing has none either. */
const isOnUnixSocket = (socket: Socket): boolean =>
  socket.localAddress === undefined && typeof socket.server?.address() === 'string'

function refusal(caller: Caller, call: GuardedCall): ClustorError {
  if (caller !== anybody) return forbidden(caller, call)
  const { needed } = call
  const message = `${call.call} needs the role ${needed}, but this address does not use TLS: use the node's loopback address, or give the node certificates`
  return new ClustorError('ERR_FORBIDDEN', message, { fields: { role: caller.role, needed } })
}
