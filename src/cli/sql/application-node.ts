import { resolve } from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { Node } from '../../index.js'
import { isMounted, readApplicationConfig } from '../config-file.js'
import type { CommandContext } from '../context.js'
import { defaultEndpoints } from '../flags.js'
import type { ClientFlags } from '../flags.js'
import { findLocalNode } from '../local-node.js'
import { assertNoNewCluster } from '../new-cluster.js'

/** Runs a command on a database that the configuration file mounts. While the application is stopped, this process runs its node:
 *  an import must come before the application's first write. */
export async function withApplicationNode<Flags extends ClientFlags>(
  flags: Flags,
  { environment, output, signal }: CommandContext,
  command: (flags: Flags) => Promise<void>,
): Promise<void> {
  const config =
    flags.endpoints === defaultEndpoints && isMounted(flags.partition, environment)
      ? readApplicationConfig(environment)
      : null
  if (config === null) return command(flags)
  assertNoNewCluster(config)
  const { nodeId, dataDir } = config.node
  output.note(
    `the application is not running, so this command runs its node ${nodeId} in ${resolve(dataDir)}`,
  )
  const { openHostedNode } = await import('../hosted-node.js')
  const opened = await openHostedNode({ ...config.node, adminListen: [] }, (text) =>
    output.note(text),
  )
  await using node = opened.node
  await untilReady(node, AbortSignal.any([signal, AbortSignal.timeout(flags.timeout)]))
  const way = await findLocalNode(undefined, environment, signal)
  await command({ ...flags, ...(way ?? { endpoints: [node.status().clientListen] }) })
  await node.drain()
}

/** A mounted database needs a replica on every node. */
export const placementOfImport = (
  partition: string,
  { environment }: CommandContext,
): { readonly replicas?: number } => (isMounted(partition, environment) ? { replicas: 0 } : {})

function untilReady(node: Node, signal: AbortSignal): Promise<void> {
  return new Promise((onReady, reject) => {
    const message = `node ${node.nodeId} has not found its cluster; run the other nodes meanwhile, with clustor start --config FILE`
    signal.addEventListener('abort', () => reject(new ClustorError('ERR_UNAVAILABLE', message)))
    node.ready().then(onReady, reject)
  })
}
