import { X509Certificate } from 'node:crypto'

/** OpenSSL's trust settings (X509_CERT_AUX) in DER: trusted for serverAuth and clientAuth. */
const trustedForTls = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')

/** The certificates of a PEM file, in order. */
export const certificatesIn = (pem: Buffer | string): X509Certificate[] =>
  (pem.toString().match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (block) => new X509Certificate(block),
  )

/** When the first certificate of `pem` stops being accepted: the earliest expiry on its longest-lived path to a trusted CA. */
export function chainExpiryMs(pem: Buffer | string, trusted: Buffer | string = ''): number {
  const [leaf = new X509Certificate(pem), ...intermediates] = certificatesIn(pem)
  const expiryOf = (certificate: X509Certificate, others: readonly X509Certificate[]): number => {
    const paths = others
      .filter((issuer) => certificate.checkIssued(issuer))
      .map((issuer) =>
        expiryOf(
          issuer,
          others.filter((each) => each !== issuer),
        ),
      )
    const issuersMs = paths.length === 0 || isRoot(certificate) ? Infinity : Math.max(...paths)
    return Math.min(Date.parse(certificate.validTo), issuersMs)
  }
  return expiryOf(leaf, [...intermediates, ...certificatesIn(trusted)])
}

/** Whether signatures lead from the first certificate of `pem` to one of `trusted`. Periods of validity are ignored. */
export function isChainTrusted(pem: Buffer, trusted: Buffer): boolean {
  const [leaf = new X509Certificate(pem), ...intermediates] = certificatesIn(pem)
  const anchors = certificatesIn(trusted)
  const leadsToAnchor = (certificate: X509Certificate, others: X509Certificate[]): boolean => {
    const hasSigned = (issuer: X509Certificate): boolean =>
      certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
    if (anchors.some((each) => each.raw.equals(certificate.raw) || hasSigned(each))) return true
    return others.filter(hasSigned).some((issuer) => {
      const remaining = others.filter((each) => each !== issuer)
      return leadsToAnchor(issuer, remaining)
    })
  }
  // A file of TRUSTED CERTIFICATE blocks is OpenSSL's to judge.
  return anchors.length === 0 || leadsToAnchor(leaf, intermediates)
}

const isRoot = ({ subject, issuer }: X509Certificate): boolean => subject === issuer

/** Makes every CA of a file a trust anchor, also an intermediate whose root is missing. OpenSSL ends a chain only at a self-signed
 *  certificate or at one with trust settings. */
export function withTrustAnchors(pem: Buffer): Buffer {
  const all = certificatesIn(pem)
  const intermediates = all.filter(
    (each) => each.ca && !all.some((issuer) => each.checkIssued(issuer)),
  )
  if (intermediates.length === 0) return pem
  // The store keeps the first of two equal certificates.
  return Buffer.concat([Buffer.from(intermediates.map(trustedPem).join('')), pem])
}

function trustedPem({ raw }: X509Certificate): string {
  const lines = Buffer.concat([raw, trustedForTls])
    .toString('base64')
    .replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----\n`
}
