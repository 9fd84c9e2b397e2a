import { X509Certificate, createPrivateKey } from 'node:crypto'
import { readFileSync, renameSync } from 'node:fs'
import type { TlsSettings } from '../config/tls-settings.js'

type PairFiles = Pick<TlsSettings, 'certFile' | 'keyFile'>

/** Where a renewal keeps its key until the certificate for it is installed. */
export const nextKeyFile = ({ keyFile }: PairFiles): string => `${keyFile}.new`

/** Completes a renewal that a crash interrupted after it had replaced the certificate, but not yet the key. */
export function completeRenewal(files: PairFiles): void {
  if (isCertificateOfNextKey(files)) renameSync(nextKeyFile(files), files.keyFile)
}

function isCertificateOfNextKey(files: PairFiles): boolean {
  try {
    const key = createPrivateKey(readFileSync(nextKeyFile(files)))
    return new X509Certificate(readFileSync(files.certFile)).checkPrivateKey(key)
  } catch {
    // Usually there is no next key. An unusable certificate is reported when it is loaded.
    return false
  }
}
