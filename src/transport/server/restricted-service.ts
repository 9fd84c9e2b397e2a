import { ClustorError } from '../../base/errors.js'
import { withoutValues } from '../../base/sql-values.js'
import type { Caller, CallerRole } from '../../security/identity.js'
import { mayDo, parseIdentity, sessionOwnerOf } from '../../security/identity.js'
import { forbidden } from '../../security/call-guard.js'
import { trusted } from '../admit.js'
import type {
  ClientService,
  Operation,
  PartitionService,
  Proposer,
  RoleCheck,
} from '../wire/client-service.js'

/** A service that knows who calls. */
export type RestrictedService = Omit<ClientService, 'guard' | 'operate'> &
  Pick<PartitionService, 'operate'>

/** A service as a caller may use it: observers read, clients propose, operators do all that this port offers. What he proposes in a
 *  session must be in one of his own.
 *  @param sessionName owns the caller's sessions; by default its name, or nobody for a trusted one. */
export function restrictTo(
  caller: Caller,
  service: ClientService,
  sessionName = caller === trusted ? undefined : caller.name,
): RestrictedService {
  const owner = sessionName === undefined ? null : sessionOwnerOf(sessionName)
  const restricted = new WeakMap<PartitionService, PartitionService>()
  return {
    cluster: service.cluster,
    node: service.node,
    proposalBytesMax: service.proposalBytesMax,
    status: () => service.status(),
    isDeleted: (partition, history) => service.isDeleted?.(partition, history) ?? false,
    routingEpochOf: (partition) => service.routingEpochOf?.(partition) ?? null,
    holderOf: (partition) => service.holderOf?.(partition) ?? null,
    operate: (operation) => service.operate(operation, caller),
    partition: (name) => {
      const partition = service.partition(name)
      if (partition === null) return null
      const known = restricted.get(partition)
      if (known !== undefined) return known
      const checkRole = sqlRoleCheck(caller, service.guard, name)
      const operate = async ({ operation, ...others }: Operation): Promise<unknown> => {
        if (operation === 'statements')
          return partition.operate({ operation, ...others }, checkRole)
        const needed =
          operation === 'snapshots' ? 'observer' : operation === 'sql' ? 'admin' : 'operator'
        // The rows of an import and the text of a migration are in the partition's log.
        const { data: _data, ...audited } = others
        const { sql } = audited
        const text = typeof sql === 'string' && { sql: withoutValues(sql) }
        const given = { ...audited, ...text, partition: name }
        await service.guard.pass(caller, { call: operation, needed, arguments: given })
        return partition.operate({ operation, ...others })
      }
      const found = restrictPartition(caller, partition, { operate, checkRole, owner })
      restricted.set(partition, found)
      return found
    },
  }
}

/** The audit log gets one line for each connection, role and decision. The writes themselves are in the partition's log. */
function sqlRoleCheck(caller: Caller, guard: ClientService['guard'], partition: string): RoleCheck {
  const audited = new Set<CallerRole>()
  const isMember = caller === trusted || parseIdentity(caller.name)?.kind === 'node'
  return (needed) => {
    if (needed === 'member') {
      if (isMember && mayDo(caller.role, 'client')) return
      const message = `only a node of the cluster may write the pages of ${partition}; send SQL instead`
      throw new ClustorError('ERR_FORBIDDEN', message, { fields: { partition } })
    }
    const call = { call: 'statements', needed, arguments: { partition } }
    // The guard reports a line that it cannot write, and the refusal follows here.
    if (!audited.has(needed)) guard.pass(caller, call).catch(() => undefined)
    audited.add(needed)
    if (!mayDo(caller.role, needed))
      throw forbidden(caller, { call: `SQL on ${partition}`, needed })
  }
}

function restrictPartition(
  caller: Caller,
  partition: PartitionService,
  {
    operate,
    checkRole,
    owner,
  }: Pick<PartitionService, 'operate'> &
    Pick<Proposer, 'owner'> & { readonly checkRole: RoleCheck },
): PartitionService {
  const refusal = mayDo(caller.role, 'client')
    ? null
    : forbidden(caller, { call: 'a proposal', needed: 'client' })
  const tenant = parseIdentity(caller.name)?.tenant ?? null
  return {
    machine: partition.machine,
    history: () => partition.history?.() ?? null,
    historyRefusal: (expected) => partition.historyRefusal?.(expected) ?? null,
    propose: (payloads, stamp, replies, from) => {
      // Who has a certificate for one tenant cannot call itself another.
      const proposer = { owner, tenant: tenant ?? from.tenant, checkRole }
      if (refusal === null) partition.propose(payloads, stamp, replies, proposer)
      else replies.failAll(refusal)
    },
    openSession: (reply) => {
      if (refusal === null) partition.openSession(reply, owner)
      else reply.fail(refusal)
    },
    query: (requests, consistency, replies) => partition.query(requests, consistency, replies),
    subscribe: (fromIndex, signal, pace, subscriber) =>
      partition.subscribe(fromIndex, signal, pace, { ...subscriber, checkRole }),
    status: (replica) => partition.status(replica),
    operate,
  }
}
