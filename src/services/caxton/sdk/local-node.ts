/** A node without a cluster: the real state machine, delivery and sandboxes, on a log that commits in memory. */
import { once } from 'node:events'
import type { CommittedBatch, Partition } from 'clustor'
import { fetchGranted, networkFetch } from '../agents/fetch.js'
import { resolveConfig } from '../config/config.js'
import { Delivery } from '../host/delivery.js'
import { Callers } from '../messages/callers.js'
import type { Outbox } from '../messages/outbox.js'
import { Peers } from '../network/peers.js'
import type { AgentLogs } from '../observe/agent-logs.js'
import { Measures } from '../observe/measures.js'
import { WorkerPool } from '../sandbox/pool.js'
import type { AppliedEvent } from '../state/events.js'
import type { AgentMachine } from '../state/machine.js'

export const localNodeId = 'local'

export interface LocalNode {
  readonly delivery: Delivery
  readonly pool: WorkerPool
  /** As a kill: nothing that is under way reaches the log afterwards. */
  readonly close: () => Promise<void>
}

interface Parts {
  readonly machine: AgentMachine
  readonly logs: AgentLogs
  /** Answers in place of the network. */
  readonly respond: ((request: Request) => Response | Promise<Response>) | undefined
  readonly onApplied: (events: readonly AppliedEvent[]) => void
}

export function startLocalNode({ machine, logs, respond, onApplied }: Parts): LocalNode {
  const closed = new AbortController()
  const peers = new Peers(localNodeId, () => null, {})
  const pool = new WorkerPool(1)
  const measures = new Measures()
  const transport = transportOf(respond, closed.signal)
  const delivery = new Delivery({
    settings: { ...resolveConfig(null).values, 'coordination.partition.queue_writes': false },
    partition: memoryPartition(machine, closed.signal),
    machine,
    peers,
    pool,
    measures,
    logs,
    // Only a node without a majority queues messages.
    outbox: { holds: () => false, has: () => false } as unknown as Outbox,
    callers: new Callers(peers),
    fetch: (agent, call, key, options) => fetchGranted(agent, call, key, { ...options, transport }),
    transport,
    format: () => 8,
    isStopped: () => closed.signal.aborted,
    hasEnded: () => false,
  })
  machine.onApplied = (events) => {
    onApplied(events)
    delivery.hear(events)
  }
  const close = async (): Promise<void> => {
    closed.abort(new Error('the harness was closed or restarted'))
    delivery.close()
    measures.close()
    await pool.close()
  }
  return { delivery, pool, close }
}

/** Open requests end with the node, even those that a test never answers. */
const transportOf =
  (respond: Parts['respond'], closed: AbortSignal): typeof fetch =>
  async (url, given = {}) => {
    const signal = AbortSignal.any([closed, given.signal ?? closed])
    const init = { ...given, signal }
    signal.throwIfAborted()
    if (respond === undefined) return networkFetch(url, init)
    const aborted = once(signal, 'abort').then(() => Promise.reject(signal.reason as Error))
    return Promise.race([aborted, (async () => respond(new Request(url, init)))()])
  }

/** The part of a partition that `Delivery` uses. It always leads, and applies each entry at once. */
function memoryPartition(machine: AgentMachine, closed: AbortSignal): Partition<AgentMachine> {
  type Look = (state: AgentMachine) => unknown
  let index = 0
  const later = (work: () => unknown): Promise<unknown> =>
    Promise.resolve().then(() => {
      closed.throwIfAborted()
      return work()
    })
  const partition = {
    status: () => ({ leader: localNodeId, role: 'leader' }),
    readLocal: (look: Look) => ({ value: look(machine) }),
    read: (look: Look) => later(() => look(machine)),
    readAt: (_index: number, look: Look) => later(() => look(machine)),
    propose: (payload: Uint8Array) =>
      later(() => {
        index += 1
        const [result] = machine.apply([{ index, term: 1, payload }] as unknown as CommittedBatch)
        return { index, result }
      }),
  }
  return partition as unknown as Partition<AgentMachine>
}
