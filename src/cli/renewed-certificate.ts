import { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import path from 'node:path'

import type { Identity } from '../security.js'
import { hostsIn, identityOf, namesOf } from '../security/certificate.js'

/** What a renewal keeps of the certificate that it replaces. */
interface RenewedCertificate {
  /** A restored cluster has another name than its CA. */
  readonly cluster: string
  /** HTTPS clients check them. */
  readonly hosts: readonly string[]
}

/** @param authorityCluster the cluster for which the issuing CA was created.
 *  @returns null unless the directory holds a certificate of this owner, for that cluster or from a CA of it. */
export async function renewedCertificate(
  directory: string,
  { kind, name, tenant }: Omit<Identity, 'cluster'>,
  authorityCluster: string,
): Promise<RenewedCertificate | null> {
  const old = await readFile(path.join(directory, 'cert.pem'))
    .then((pem) => new X509Certificate(pem))
    .catch(() => null)
  if (old === null) return null
  const identity = identityOf(old)
  if (identity?.kind !== kind || identity.name !== name || identity.tenant !== tenant) return null
  const isRelated =
    identity.cluster === authorityCluster ||
    old.issuer.split('\n').includes(`O=${authorityCluster}`)
  return isRelated ? { cluster: identity.cluster, hosts: hostsIn(namesOf(old)) } : null
}
