import { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { ClustorError, messageOf } from '../base/errors.js'
import { namesOf, plainSerial } from './certificate.js'

const dayMs = 86_400_000
const warningDays = 30
const criticalDays = 7

/** A certificate for people who look after it. */
export interface CertificateSummary {
  readonly file: string
  readonly names: readonly string[]
  readonly serial: string
  readonly validUntil: string
  readonly daysLeft: number
  /** WARNING below 30 days, CRITICAL below 7. */
  readonly status: 'OK' | 'WARNING' | 'CRITICAL' | 'EXPIRED'
}

/** Reads a certificate, without its key. @throws ERR_CERTIFICATE_FILES */
export async function readCertificate(file: string, nowMs: number): Promise<CertificateSummary> {
  try {
    const certificate = new X509Certificate(await readFile(file))
    const daysLeft = (Date.parse(certificate.validTo) - nowMs) / dayMs
    return {
      file,
      names: namesOf(certificate),
      serial: plainSerial(certificate.serialNumber),
      validUntil: new Date(certificate.validTo).toISOString(),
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
