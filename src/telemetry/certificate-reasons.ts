import { shellWord } from '../base/shell-word.js'
import type { CertificateFacts } from './facts.js'
import { row, when } from './reason-row.js'

const dayMs = 86_400_000

/** The rows of the table in reasons.ts that are about certificates. */
export const certificateReasons = {
  'certificate-misfit': row<{ check: string; text: string }>({
    rank: 'fault',
    meaning:
      "The node's own certificate is for another cluster, node or role, is from an untrusted CA, was revoked, or is not valid yet. A single-node cluster accepts any node name and CA.",
    check: null,
    errors: [],
    find: ({ certificate, node }) => {
      const { check, text = '' } = certificate?.misfit ?? {}
      // An expiry has the next row.
      if (check === undefined || check === 'expired') return []
      return [{ subject: node, evidence: { check, text } }]
    },
    sentence: ({ text }, node) =>
      `The certificate of ${node} ${text}, so its connections are rejected`,
    help: 'Issue another with `clustor security issue --ca CA_DIR --cluster NAME --as node/NODE --out IDENTITY_DIR`. The node reloads it without a restart.',
    helpOf: (_, { certificate, node }) => (certificate ? reissueAdvice(certificate, node) : null),
  }),
  'certificate-ends': row<{ leftMs: number; isAuthority: boolean }>({
    rank: ({ leftMs }) => (leftMs <= 0 ? 'fault' : 'warning'),
    meaning: "The node's certificate, or a CA of its chain, expires within 7 days.",
    check: 'certificate',
    errors: [],
    find: ({ certificateMs, certificate, node }) =>
      when(certificateMs !== null && certificateMs < 7 * dayMs, node, {
        leftMs: certificateMs ?? 0,
        isAuthority: certificate?.isAuthority ?? false,
      }),
    sentence: ({ leftMs, isAuthority }, node) =>
      `The ${isAuthority ? 'CA ' : ''}certificate of ${node} ${expiry(leftMs)}`,
    help: 'Renew it with `clustor security issue --ca CA_DIR --as node/NODE --out IDENTITY_DIR`, after `clustor security rotate --ca CA_DIR` if the CA expires. The node reloads it without a restart.',
    helpOf: (_, { certificate, node }) => (certificate ? reissueAdvice(certificate, node) : null),
  }),
  'no-certificates': row({
    canWait: true,
    meaning: '`insecure` is set.',
    check: null,
    errors: [],
    find: ({ isInsecure, node }) => when(isInsecure, node, {}),
    sentence: (_, node) => `${node} accepts connections without authentication: insecure is set`,
    help: 'Create a CA with `clustor security init-ca --cluster NAME --out ca`, and issue a certificate for each node (docs/guide/security.md).',
  }),
} as const

function expiry(leftMs: number): string {
  if (leftMs <= 0) return 'has expired'
  const days = Math.floor(leftMs / dayMs)
  return days === 0 ? 'expires within a day' : `expires in ${days} day${days > 1 ? 's' : ''}`
}

/** A node does not know where its CA is kept, so the commands take that from a variable. */
export function reissueAdvice(certificate: CertificateFacts, node: string): string {
  const { directory, certFile, hosts, misfit } = certificate
  if (misfit?.check === 'not-yet')
    return `Check the clocks of ${node} and of the machine that issued it (\`date -u\`).`
  const isWrong = misfit !== undefined && misfit.check !== 'expired'
  const isAuthority = certificate.isAuthority && !isWrong
  const reloads = 'The node reloads it within 10 s, without a restart.'
  if (directory === null) {
    return `Get a new certificate${isAuthority ? ' and CA certificate' : ''} from its issuer, and replace ${certFile} on ${node}. ${reloads}`
  }
  const host = hosts.length === 0 ? '' : ` --host ${shellWord(hosts.join(','))}`
  const cluster = isWrong ? ` --cluster ${shellWord(misfit.cluster)}` : ''
  const issue = `\`clustor security issue --ca "$CA_DIR"${cluster} --as node/${node}${host} --out ${shellWord(directory)}\``
  const elsewhere = `If the CA is kept on another machine, issue it there, and install the files on ${node}.`
  return isAuthority
    ? `With CA_DIR set to the directory of the CA, replace the CA with \`clustor security rotate --ca "$CA_DIR"\`, unless that has been done for another node. Then reissue every certificate; on ${node}, run ${issue}. ${elsewhere} ${reloads}`
    : `With CA_DIR set to the directory of the CA, run ${issue} on ${node}. ${elsewhere} ${reloads}`
}
