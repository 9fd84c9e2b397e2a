import type { NodeConfig } from '../../config/node-config.js'
import type { ClusterAdministration } from '../../control-plane/administration.js'
import { proposalLimitBytes } from '../../replica/settings.js'
import type { CallGuard } from '../../security/call-guard.js'
import type { ClientService } from '../../transport/wire/client-service.js'
import type { Administration } from '../observe/administration.js'
import type { Membership } from '../members/membership.js'
import type { NodeStatus } from '../node-status.js'
import { plainNodeStatus } from '../node-status.js'
import { operate } from './operate.js'
import { operateRepairs } from './operate-repairs.js'
import type { RepairedNode } from './operate-repairs.js'
import type { PartitionHost } from '../partitions/partition-host.js'

interface ServedNode extends RepairedNode {
  readonly cluster: ClusterAdministration
  status(): NodeStatus
}

interface ServiceParts {
  readonly partitions: PartitionHost
  readonly administration: Administration
  readonly guard: CallGuard
  /** Knows where partitions are that this node does not hold. */
  readonly membership: Pick<
    Membership,
    'clientAddressOf' | 'routingEpochOf' | 'clusterId' | 'control'
  >
}

/** A node as remote clients see it. */
export const nodeService = (
  node: ServedNode,
  { cluster, nodeId, clientListen, options }: NodeConfig,
  { partitions, administration, guard, membership }: ServiceParts,
): ClientService => ({
  cluster,
  clusterId: () => membership.clusterId,
  isDeleted: (name, { created }) => {
    const { control } = membership
    // While `_control` is replayed it may not have reached the creation yet.
    if (control === null || created === 0 || control.state.version < created) return false
    return control.partition(name)?.created !== created
  },
  node: nodeId,
  proposalBytesMax: proposalLimitBytes(options),
  partition: (name) => partitions.serviceOf(name),
  routingEpochOf: (name) => membership.routingEpochOf(name),
  holderOf: (name) => membership.clientAddressOf(name),
  status: () => ({ ...plainNodeStatus(node.status()), reasons: administration.reasons() }),
  guard,
  operate: async (operation, caller) => {
    const entrance = { caller, guard }
    if (operation.operation === 'why' || operation.operation === 'readiness') {
      await guard.pass(caller, { call: operation.operation, needed: 'observer', arguments: {} })
      const { why, health, watch } = administration
      if (operation.operation === 'readiness') return health.report()
      // Without client ports the caller cannot ask the other nodes itself.
      return clientListen === '' ? watch.reasons() : why.reasons()
    }
    if (operation.operation === 'diagnostics') {
      await guard.pass(caller, { call: 'diagnostics', needed: 'admin', arguments: {} })
      return administration.diagnostics()
    }
    return operateRepairs(node, operation, entrance) ?? operate(node.cluster, operation, entrance)
  },
})
