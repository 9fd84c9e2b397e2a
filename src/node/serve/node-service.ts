import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { ClusterAdministration } from '../../control-plane/administration.js'
import { proposalLimitBytes } from '../../replica/settings.js'
import type { CallGuard } from '../../security/call-guard.js'
import type { ClientService } from '../../transport/wire/client-service.js'
import type { Administration } from '../observe/administration.js'
import type { Authority } from '../control/authority.js'
import type { Membership } from '../control/membership.js'
import type { NodeStatus } from '../../replica/status/node-status.js'
import { plainNodeStatus } from '../../replica/status/node-status.js'
import type { Applications } from '../standby/applications.js'
import { operate } from './operate.js'
import { operateRepairs } from './operate-repairs.js'
import type { RepairedNode } from './operate-repairs.js'
import type { PartitionHost } from '../partitions/partition-host.js'

interface ServedNode extends RepairedNode {
  readonly cluster: ClusterAdministration
  status(): NodeStatus
}

interface ServiceParts {
  readonly host: PartitionHost
  readonly authority: Authority
  readonly administration: Administration
  readonly guard: CallGuard
  readonly typed: { readonly applications: Applications }
  /** Knows where partitions are that this node does not hold. */
  readonly membership: Pick<Membership, 'clientAddressOf' | 'clusterId'>
}

const handoverMsMax = 60 * 60_000

/** A node as remote clients see it. */
export const nodeService = (
  node: ServedNode,
  { cluster, nodeId, clientListen, options }: NodeConfig,
  { host, authority, administration, guard, membership, typed }: ServiceParts,
): ClientService => ({
  cluster,
  clusterId: () => membership.clusterId,
  isDeleted: (name, { created }) => {
    // While `_control` is replayed it may not have reached the creation yet.
    if (created === 0 || authority.state.version < created) return false
    return authority.partition(name)?.created !== created
  },
  node: nodeId,
  proposalBytesMax: proposalLimitBytes(options),
  partition: (name) => host.serviceOf(name),
  routingEpochOf: (name) => authority.partition(name)?.routingEpoch ?? null,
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
      return clientListen === '' || operation['ofCluster'] === true
        ? watch.reasons()
        : why.reasons()
    }
    if (operation.operation === 'incidents') {
      await guard.pass(caller, { call: 'incidents', needed: 'observer', arguments: {} })
      const { withinMs } = operation
      if (typeof withinMs === 'number' && withinMs >= 0)
        return administration.watch.incidents(withinMs)
      throw new ClustorError('ERR_INVALID_ARGUMENT', 'incidents needs withinMs, a duration in ms')
    }
    if (operation.operation === 'diagnostics') {
      await guard.pass(caller, { call: 'diagnostics', needed: 'admin', arguments: {} })
      return administration.diagnostics()
    }
    if (operation.operation === 'handover') {
      const { node: to, timeoutMs } = operation
      await guard.pass(caller, { call: 'handover', needed: 'operator', arguments: { node: to } })
      if (typeof to === 'string' && typeof timeoutMs === 'number' && timeoutMs > 0)
        return typed.applications.handOver(to, Math.min(timeoutMs, handoverMsMax))
      throw new ClustorError('ERR_INVALID_ARGUMENT', 'handover needs node and timeoutMs')
    }
    return operateRepairs(node, operation, entrance) ?? operate(node.cluster, operation, entrance)
  },
})
