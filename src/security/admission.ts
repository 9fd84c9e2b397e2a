/** The one gate of all listeners: what a certificate must be before the first frame or route is served. */
import type { X509Certificate } from 'node:crypto'
import type tls from 'node:tls'
import { ClustorError } from '../base/errors.js'
import { formatBreakGlass } from './break-glass.js'
import { breakGlassOf } from './break-glass-certificate.js'
import { certificateError, identityOf, namesOf, plainSerial } from './certificate.js'
import type { CertificateProblem } from './certificate.js'
import type { Caller, CallerRole } from './identity.js'
import { formatIdentity, identityKinds } from './identity.js'

/** What the gate knows. */
export interface AdmissionRules {
  readonly cluster: string
  /** The certificate of this node. */
  readonly own: X509Certificate
  /** Serial numbers that count no more. */
  isRevoked(serial: string): boolean
  /** Names that nodes have whose certificates come from elsewhere. */
  readonly nodes: ReadonlySet<string>
  /** The role of a name that is none of ours, `DNS:…` or `URI:…`; null when nobody gave it one. */
  roleOf(name: string): CallerRole | 'node' | null
  readonly legacy?: LegacyRules | undefined
}

/** Decides about certificates without an assigned role in place of the engine's rules; see LegacyAccess. */
export interface LegacyRules {
  /** Returns the caller for a verified certificate. @param strict the result of the engine's
   *  rules; null if they reject it. */
  admitCertificate(certificate: X509Certificate, strict: Admitted | null): Admitted
}

/** A certificate from elsewhere may be the same for all nodes. No node has such a name. */
export const anyNode = '*'

/** A caller that was admitted. */
export interface Admitted extends Caller {
  /** The name of the node that calls, or `anyNode`; null for everybody else. */
  readonly node: string | null
  /** When the certificate ends, and with it what it opened. */
  readonly validUntilMs: number
}

/** Whether a caller is known by a certificate, and not by an API key or by being on this machine. */
export const hasCertificate = (caller: Caller): boolean =>
  'validUntilMs' in caller && caller.validUntilMs !== Infinity

/** Says who is at the other end of a connection whose TLS handshake is over.
 *  @throws ERR_CERTIFICATE with field check. */
export function admitSocket(socket: tls.TLSSocket, rules: AdmissionRules): Admitted {
  const certificate = socket.getPeerX509Certificate() ?? null
  const refuse = (problem: CertificateProblem): never => {
    throw certificateError(problem, rules.own)
  }
  if (certificate === null) {
    return refuse({
      check: 'missing',
      certificate,
      message: 'the caller presented no certificate; create one with clustor security issue',
    })
  }
  if (!socket.authorized) return refuse(untrusted(certificate, String(socket.authorizationError)))
  return admitCertificate(certificate, rules)
}

/** The same for a certificate whose authority is trusted. */
export function admitCertificate(certificate: X509Certificate, rules: AdmissionRules): Admitted {
  const refuse = (problem: CertificateProblem): never => {
    throw certificateError(problem, rules.own)
  }
  // An HTTP connection may outlive the certificate of its handshake.
  if (Date.parse(certificate.validTo) < Date.now()) return refuse(untrusted(certificate, 'EXPIRED'))
  if (rules.isRevoked(plainSerial(certificate.serialNumber))) {
    const message = `certificate ${certificate.serialNumber} was revoked`
    return refuse({ check: 'revoked', certificate, message })
  }
  return callerOf(certificate, rules) ?? refuse(unknownName(certificate, rules))
}

/** Whom a certificate names, whether or not it is valid; null for nobody with a role. */
export function callerOf(certificate: X509Certificate, rules: AdmissionRules): Admitted | null {
  const validUntilMs = Date.parse(certificate.validTo)
  const identity = identityOf(certificate)
  if (identity?.cluster === rules.cluster) {
    const node = identity.kind === 'node' ? identity.name : null
    const name = formatIdentity(identity)
    const tenant = identity.tenant === null ? {} : { tenant: identity.tenant }
    const caller = { name, role: identityKinds[identity.kind], node, validUntilMs, ...tenant }
    return rules.legacy?.admitCertificate(certificate, caller) ?? caller
  }
  const breakGlass = breakGlassOf(certificate)
  if (breakGlass?.cluster === rules.cluster) {
    const name = formatBreakGlass(breakGlass)
    return { name, role: 'observer', breakGlass, node: null, validUntilMs }
  }
  for (const name of namesOf(certificate)) {
    const role = rules.nodes.has(name) ? 'node' : rules.roleOf(name)
    if (role === 'node') return { name, role: 'admin', node: anyNode, validUntilMs }
    if (role !== null) return { name, role, node: null, validUntilMs }
  }
  return rules.legacy?.admitCertificate(certificate, null) ?? null
}

function untrusted(certificate: X509Certificate, reason: string): CertificateProblem {
  const period = `${certificate.validFrom} to ${certificate.validTo}`
  if (/EXPIRED/i.test(reason)) {
    return {
      check: 'expired',
      certificate,
      message: `the certificate has expired: it was valid from ${period}`,
    }
  }
  if (/NOT_YET_VALID/i.test(reason)) {
    return {
      check: 'not-yet',
      certificate,
      message: `the certificate is not valid yet: it is valid from ${period}`,
    }
  }
  const message = `the certificate is not from an authority that this node trusts (${reason})`
  return { check: 'authority', certificate, message }
}

/** Explains a connection attempt that failed because this side rejected the node's certificate; null for any other failure. */
export function untrustedNode(socket: object, cause: Error): ClustorError | null {
  if (cause instanceof ClustorError) return cause
  const reason: unknown = (socket as Partial<tls.TLSSocket>).authorizationError
  if (typeof reason !== 'string' || reason !== (cause as NodeJS.ErrnoException).code) return null
  const check = failedChecks[reason] ?? 'authority'
  const message = `the node's certificate was rejected (${cause.message}); check it and this side's ca.pem with clustor security status`
  return new ClustorError('ERR_CERTIFICATE', message, { cause, fields: { check } })
}

const failedChecks: Partial<Record<string, CertificateProblem['check']>> = {
  CERT_HAS_EXPIRED: 'expired',
  CERT_NOT_YET_VALID: 'not-yet',
  ERR_TLS_CERT_ALTNAME_INVALID: 'identity',
}

function unknownName(
  certificate: X509Certificate,
  { cluster }: AdmissionRules,
): CertificateProblem {
  const names = namesOf(certificate).join(', ') || 'nobody'
  const message = `the certificate is for ${names}; cluster ${cluster} has no role for that name: assign one, such as client or node, with clustor roles set NAME ROLE`
  return { check: 'identity', certificate, message }
}
