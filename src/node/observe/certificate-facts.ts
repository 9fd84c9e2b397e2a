import path from 'node:path'

import { readablePaths } from '../../os/pinned-paths.js'
import { hostsIn, namesOf } from '../../security/certificate.js'
import { filesIn } from '../../security/credentials.js'
import type { Credentials } from '../../security/credentials.js'
import type { CertificateFacts } from '../../telemetry/facts.js'

/** What it takes to renew the certificate of a node. */
export function certificateFactsOf(credentials: Credentials, node: string): CertificateFacts {
  const { certificate, identity, files, expiresAtMs } = credentials
  const certFile = readablePaths(path.resolve(files.certFile))
  const issued = filesIn(path.dirname(certFile))
  const isIssued =
    identity?.name === node &&
    issued.certFile === certFile &&
    issued.keyFile === readablePaths(path.resolve(files.keyFile))
  return {
    isAuthority: expiresAtMs < Date.parse(certificate.validTo),
    certFile,
    hosts: hostsIn(namesOf(certificate)),
    directory: isIssued ? path.dirname(certFile) : null,
  }
}
