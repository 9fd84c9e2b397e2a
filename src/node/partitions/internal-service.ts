import { ClustorError } from '../../base/errors.js'
import type { PartitionService, Reply } from '../../transport/client-service.js'

/** A partition of the nodes' own, such as `_control`, as clients get it: to be looked at and operated, not to be written. */
export const internalService = (service: PartitionService): PartitionService => ({
  machine: service.machine,
  history: () => service.history?.() ?? null,
  historyRefusal: (expected) => service.historyRefusal?.(expected) ?? null,
  propose: (_payload, _stamp, reply) => refuse(reply),
  openSession: refuse,
  query: (request, consistency, reply) => service.query(request, consistency, reply),
  subscribe: (...start) => service.subscribe(...start),
  status: (replica) => service.status(replica),
  operate: (operation) => service.operate(operation),
})

function refuse(reply: Reply): void {
  const message = 'this partition is internal: change it with clustor nodes and clustor partitions'
  reply.fail(new ClustorError('ERR_INVALID_ARGUMENT', message))
}
