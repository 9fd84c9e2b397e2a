import type { X509Certificate } from 'node:crypto'
import { ClustorError } from '../base/errors.js'
import type { Identity } from './identity.js'
import { parseIdentity } from './identity.js'

/** Why a certificate was refused. */
export type CertificateCheck =
  'missing' | 'authority' | 'expired' | 'not-yet' | 'identity' | 'revoked'

/** What a refusal tells: enough to find the wrong file without a packet capture. */
export interface CertificateProblem {
  readonly check: CertificateCheck
  readonly message: string
  /** The refused certificate; null when there was none. */
  readonly certificate: X509Certificate | null
}

/** @param own the certificate of the side that refuses. */
export function certificateError(
  { check, message, certificate }: CertificateProblem,
  own: X509Certificate,
): ClustorError {
  return new ClustorError('ERR_CERTIFICATE', message, {
    fields: {
      check,
      fingerprint: certificate?.fingerprint256 ?? null,
      names: certificate === null ? [] : namesOf(certificate),
      ownFingerprint: own.fingerprint256,
      now: new Date().toISOString(),
    },
  })
}

/** The names in a certificate, as `URI:…`, `DNS:…`, `IP Address:…`. */
export const namesOf = ({ subjectAltName = '' }: X509Certificate): string[] =>
  subjectAltName.split(', ').filter((name) => name !== '')

/** The host names and addresses among the names of a certificate. */
export const hostsIn = (names: readonly string[]): string[] =>
  names.flatMap((name) => /^(?:DNS|IP Address):(.+)$/.exec(name)?.[1] ?? [])

/** A name as `namesOf` gives it: `URI:spiffe://mesh/web`, `DNS:web.example`. People write what is behind the colon. */
export function certificateName(name: string): string {
  if (/^(URI|DNS|IP Address):/.test(name)) return name
  return name.includes('://') ? `URI:${name}` : `DNS:${name}`
}

/** Who a certificate of this cluster's kind belongs to; null when it has no SPIFFE name of ours. */
export function identityOf(certificate: X509Certificate): Identity | null {
  for (const name of namesOf(certificate)) {
    const identity = name.startsWith('URI:') ? parseIdentity(name.slice('URI:'.length)) : null
    if (identity !== null) return identity
  }
  return null
}

/** Serial numbers as people copy them: upper case, with or without colons and leading zeros. */
export const plainSerial = (serial: string): string =>
  serial.replaceAll(':', '').toUpperCase().replace(/^0+/, '')

/** The same for what somebody typed. @throws ERR_INVALID_ARGUMENT */
export function readSerial(serial: string): string {
  const plain = plainSerial(serial)
  if (/^[0-9A-F]+$/.test(plain)) return plain
  const message = `"${serial}" is not a serial number; clustor security status shows them`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { serial } })
}
