import path from 'node:path'

import { readablePaths } from '../../os/pinned-paths.js'
import { hostsIn, namesOf } from '../../security/certificate.js'
import { filesIn } from '../../security/credentials.js'
import type { Credentials } from '../../security/credentials.js'
import type { CertificateFacts } from '../../telemetry/facts.js'

/** What it takes to renew the certificate of a node. */
export function certificateFactsOf(
  credentials: Credentials,
  node: string,
  members = { isAlone: false },
): CertificateFacts {
  const { certificate, identity, files, expiresAtMs } = credentials
  const certFile = readablePaths(path.resolve(files.certFile))
  const issued = filesIn(path.dirname(certFile))
  const misfit = credentials.misfit(node, members)
  const isIssued =
    (identity?.name === node || misfit?.check === 'identity') &&
    issued.certFile === certFile &&
    issued.keyFile === readablePaths(path.resolve(files.keyFile))
  return {
    isAuthority: expiresAtMs < Date.parse(certificate.validTo),
    certFile,
    // The hosts of another owner's certificate are not this node's.
    hosts: identity?.name === node ? hostsIn(namesOf(certificate)) : [],
    ...(misfit !== null && { misfit: { ...misfit, cluster: credentials.cluster } }),
    directory: isIssued ? path.dirname(certFile) : null,
  }
}
