import path from 'node:path'
import type { ExecutionContext } from 'ava'

import { Node } from '../../src/node/node.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import { createAuthority, issueCertificate } from '../../src/security.js'
import type { IdentityKind } from '../../src/security.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

export interface Shop {
  /** Opens its node. */
  readonly open: (more?: Partial<NodeOptions>) => Promise<Node>
  /** Makes a certificate. @returns the directory that holds it. */
  readonly issue: (kind: IdentityKind, name: string, cluster?: string) => Promise<string>
}

/** One node that asks for certificates, and a way to get some. */
export async function shop(t: ExecutionContext): Promise<Shop> {
  const directory = temporaryDirectory(t)
  const ca = path.join(directory, 'ca')
  await createAuthority(ca, { cluster: 'shop', days: 1 })
  const issue = async (kind: IdentityKind, name: string, cluster = 'shop'): Promise<string> => {
    const identity = { cluster, kind, name, tenant: null }
    const request = { identity, hosts: ['127.0.0.1'], validMs: 3_600_000 }
    return (await issueCertificate(ca, path.join(directory, name), request)).directory
  }
  const identity = await issue('node', 'n1')
  const open = (more: Partial<NodeOptions> = {}): Promise<Node> =>
    Node.open({
      cluster: 'shop',
      nodeId: 'n1',
      dataDir: path.join(directory, 'data'),
      identity,
      members: { n1: { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' } },
      segmentBytes: 1024 * 1024,
      ...more,
    })
  return { open, issue }
}
