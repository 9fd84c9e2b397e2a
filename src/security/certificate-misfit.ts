/** Finds out from a node's own files why its peers, and the node itself, would reject its certificate. */
import type { X509Certificate } from 'node:crypto'

import { identityOf, namesOf } from './certificate.js'
import type { CertificateCheck } from './certificate.js'
import { formatIdentity } from './identity.js'

export interface CertificateMisfit {
  readonly check: CertificateCheck
  /** Continues the words "the certificate of n1". */
  readonly text: string
}

interface OwnCertificate {
  readonly certificate: X509Certificate
  /** Whether its chain leads to the node's own CA file. */
  readonly isTrusted: boolean
  readonly expiresAtMs: number
  readonly isRevoked: boolean
  /** Names from another CA that may act as any node. */
  readonly nodeNames: ReadonlySet<string>
}

interface Owner {
  readonly cluster: string
  readonly node: string
  /** Only peers check the node's name, and only they are known to have the same CA file. */
  readonly isAlone?: boolean
}

/** @returns null if the certificate fits. */
export function findMisfit(
  own: OwnCertificate,
  owner: Owner,
  nowMs: number,
): CertificateMisfit | null {
  const { certificate, expiresAtMs } = own
  const wrongName = describeWrongName(own, owner)
  if (wrongName !== null) return { check: 'identity', text: wrongName }
  if (!own.isTrusted && owner.isAlone !== true) {
    const issuer = certificate.issuer.replaceAll('\n', ', ')
    return { check: 'authority', text: `was issued by ${issuer}, which its CA file does not trust` }
  }
  if (own.isRevoked) return { check: 'revoked', text: 'was revoked' }
  if (expiresAtMs <= nowMs)
    return { check: 'expired', text: `expired at ${new Date(expiresAtMs).toISOString()}` }
  const validFrom = new Date(certificate.validFrom)
  if (validFrom.getTime() > nowMs)
    return { check: 'not-yet', text: `is not valid before ${validFrom.toISOString()}` }
  return null
}

/** A name of another form is not judged, because the cluster may have given it a role that this node has yet to learn. */
function describeWrongName(
  { certificate, nodeNames }: OwnCertificate,
  { cluster, node, isAlone = false }: Owner,
): string | null {
  const identity = identityOf(certificate)
  if (identity === null || namesOf(certificate).some((name) => nodeNames.has(name))) return null
  const isNodeOfCluster = identity.cluster === cluster && identity.kind === 'node'
  if (isNodeOfCluster && (isAlone || identity.name === node)) return null
  return `is for ${formatIdentity(identity)}, not for the node ${node} of the cluster ${cluster}`
}
