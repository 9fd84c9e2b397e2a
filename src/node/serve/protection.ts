import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import { isLoopback, parseAddress } from '../../transport/sockets.js'

/** A port without certificates serves whoever reaches it; so it stays on this machine unless somebody insists.
 *  @throws ERR_TLS_REQUIRED naming the address and the commands that help. */
export function assertProtected(config: NodeConfig): void {
  const { cluster, nodeId, tls, insecure, listen, clientListen } = config
  if (tls !== null || insecure) return
  const open = [listen, clientListen].find(
    (address) => address !== '' && !isLoopback(parseAddress(address).host),
  )
  if (open === undefined) return
  const message = [
    `${open} can be reached from other machines, and node ${nodeId} has no certificate.`,
    'Make one, and start the node with --identity:',
    `  clustor security init-ca --cluster ${cluster} --out ca`,
    `  clustor security issue --ca ca --as node/${nodeId} --out ${nodeId}-identity`,
    'or add --insecure true where nobody else can reach that address.',
  ].join('\n')
  throw new ClustorError('ERR_TLS_REQUIRED', message, { fields: { address: open } })
}
