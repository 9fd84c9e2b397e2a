import { verify, X509Certificate } from 'node:crypto'
import { messageOf } from '../errors.js'

/** Checks the signature of `/features`. Only a node without certificates takes an unsigned manifest: otherwise a forger would leave the signature out.
 *  @returns what is wrong with it, or null. */
export function signatureProblem(
  manifest: object,
  authorities: readonly X509Certificate[],
): string | null {
  const { signature, ...signed } = manifest as { signature: string; certificates?: string[] }
  if (signed.certificates === undefined) return authorities.length === 0 ? null : 'it is not signed'
  try {
    const [signer, ...issuers] = signed.certificates.map((pem) => new X509Certificate(pem))
    if (signer === undefined || !isTrusted(signer, issuers, authorities))
      return 'its signer is not from CEPTRA_TLS_TRUST_BUNDLE'
    const { publicKey } = signer
    const hash = publicKey.asymmetricKeyType?.startsWith('ed') === true ? null : 'sha256'
    return verify(
      hash,
      Buffer.from(JSON.stringify(signed)),
      publicKey,
      Buffer.from(signature, 'hex'),
    )
      ? null
      : 'its signature is wrong'
  } catch (error) {
    return `its signature cannot be read (${messageOf(error)})`
  }
}

function isTrusted(
  certificate: X509Certificate,
  [issuer, ...above]: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  if (authorities.some(({ publicKey }) => certificate.verify(publicKey))) return true
  return (
    issuer?.ca === true &&
    certificate.verify(issuer.publicKey) &&
    isTrusted(issuer, above, authorities)
  )
}
