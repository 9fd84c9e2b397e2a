import { ClustorError } from '../../base/errors.js'
import type { PartitionService } from '../../transport/wire/client-service.js'

/** A partition of the nodes' own, such as `_control`, as clients get it: to be looked at and operated, not to be written. */
export const internalService = (service: PartitionService): PartitionService => ({
  machine: service.machine,
  history: () => service.history?.() ?? null,
  historyRefusal: (expected) => service.historyRefusal?.(expected) ?? null,
  propose: (_payloads, _stamp, replies) => replies.failAll(notWritable()),
  openSession: (reply) => reply.fail(notWritable()),
  query: (requests, consistency, replies) => service.query(requests, consistency, replies),
  subscribe: (...start) => service.subscribe(...start),
  status: (replica) => service.status(replica),
  operate: (operation) => service.operate(operation),
})

function notWritable(): ClustorError {
  const message = 'this partition is internal: change it with clustor nodes and clustor partitions'
  return new ClustorError('ERR_INVALID_ARGUMENT', message)
}
