import { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { ClustorError, messageOf } from '../base/errors.js'
import { namesOf, plainSerial } from './certificate.js'
import { chainExpiryMs } from './trust-anchors.js'

const dayMs = 86_400_000
const warningDays = 30
const criticalDays = 7

/** A certificate for people who look after it. */
export interface CertificateSummary {
  /** The path from which the certificate was read. */
  readonly file: string
  /** The subject alternative names, each with its type, such as `URI:` or `DNS:`. */
  readonly names: readonly string[]
  /** The serial number in upper-case hexadecimal, without leading zeros. */
  readonly serial: string
  /** The earliest expiry in the certificate's chain, in ISO 8601 format and UTC. */
  readonly validUntil: string
  /** The days until `validUntil`, rounded down; negative after it. */
  readonly daysLeft: number
  /** WARNING below 30 days, CRITICAL below 7. */
  readonly status: 'OK' | 'WARNING' | 'CRITICAL' | 'EXPIRED'
}

/** Reads a certificate, without its key.
 *  @param caFile its CAs, if that file exists. The validity ends when the first certificate of the chain expires.
 *  @throws ERR_CERTIFICATE_FILES */
export async function readCertificate(
  file: string,
  nowMs: number,
  caFile?: string,
): Promise<CertificateSummary> {
  try {
    const pem = await readFile(file)
    const certificate = new X509Certificate(pem)
    const trusted = caFile === undefined ? '' : await readFile(caFile).catch(() => '')
    const expiryMs = chainExpiryMs(pem, trusted)
    const daysLeft = (expiryMs - nowMs) / dayMs
    return {
      file,
      names: namesOf(certificate),
      serial: plainSerial(certificate.serialNumber),
      validUntil: new Date(expiryMs).toISOString(),
      daysLeft: Math.floor(daysLeft),
      status: statusOf(daysLeft),
    }
  } catch (cause) {
    const reason = messageOf(cause)
    throw new ClustorError('ERR_CERTIFICATE_FILES', `${file} is not a certificate: ${reason}`, {
      cause,
      fields: { path: file },
    })
  }
}

function statusOf(daysLeft: number): CertificateSummary['status'] {
  if (daysLeft <= 0) return 'EXPIRED'
  if (daysLeft < criticalDays) return 'CRITICAL'
  return daysLeft < warningDays ? 'WARNING' : 'OK'
}
