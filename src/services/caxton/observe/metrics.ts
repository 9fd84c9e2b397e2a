import { Gauge, Counter, Registry } from 'prom-client'
import type { Host } from '../host/host.js'
import { deadLetterFills } from '../control/queues.js'
import { openInvocations, openStatuses, statusOf } from '../invocations/report.js'

/** A number, or one for each value of the metric's label. */
type Reading = number | Readonly<Record<string, number>>
type Metric = readonly [
  type: 'gauge' | 'counter',
  help: string,
  read: (host: Host) => Reading,
  label?: string,
]

/** Every metric of caxton: what it is, and where its value comes from when somebody asks. */
export const metricTable = {
  caxton_cluster_nodes_alive: ['gauge', 'Nodes that answer.', (host) => countOf(host, 'alive')],
  caxton_cluster_nodes_failed: ['gauge', 'Nodes that failed.', (host) => countOf(host, 'failed')],
  caxton_cluster_nodes_total: [
    'gauge',
    'Nodes of the cluster.',
    (host) => host.gossip.members().length,
  ],
  caxton_cluster_agents_total: [
    'gauge',
    'Agents of the cluster.',
    (host) => host.machine.agents().length,
  ],
  caxton_cluster_gossip_latency_ms: [
    'gauge',
    'Average round trip between nodes, in ms.',
    (host) => host.gossip.latencyMs(),
  ],
  caxton_agent_message_latency_p99: [
    'gauge',
    'Time that a turn takes, 99th percentile of the last minute, in seconds.',
    (host) => (host.measures.processing.read()?.p99Ms ?? 0) / 1_000,
  ],
  caxton_agent_crashes_total: [
    'counter',
    'Turns that failed here.',
    (host) => host.measures.crashes,
  ],
  caxton_agent_memory_used_bytes: [
    'gauge',
    'Memory of the sandboxes on this node.',
    (host) => host.pool.memoryBytes(),
  ],
  caxton_messages_processed_total: [
    'counter',
    'Turns on this node.',
    (host) => host.measures.handled.total,
  ],
  caxton_queue_depth: [
    'gauge',
    'Messages that wait in the whole cluster.',
    (host) =>
      [...host.machine.residents.values()].reduce((sum, { totals }) => sum + totals.waiting, 0),
  ],
  caxton_dead_letters_total: [
    'gauge',
    'Dead letters: unhandled messages that are kept.',
    (host) => host.machine.post.ledger.deadLetterCount,
  ],
  caxton_dead_letters_fill_ratio: [
    'gauge',
    'Used part of the share of dead letters, by app; at 1 messages to its failing keys are refused.',
    deadLetterFills,
    'app',
  ],
  caxton_invocations: [
    'gauge',
    'Open invocations of the whole cluster, by status.',
    countByStatus,
    'status',
  ],
  caxton_turns_total: [
    'counter',
    'Committed turns of this node, by outcome.',
    (host) => host.outcomes.own,
    'outcome',
  ],
  caxton_system_cpu_usage_percent: [
    'gauge',
    'Load of the machine, 0 to 100.',
    (host) => host.resources.read().cpuPercent,
  ],
  caxton_system_memory_available_bytes: [
    'gauge',
    'Memory that the machine could still give.',
    (host) => host.resources.read().memoryAvailableBytes,
  ],
} as const satisfies Record<string, Metric>

const countOf = (host: Host, status: string): number =>
  host.gossip.members().filter((member) => member.status === status).length

function countByStatus({ machine }: Host): Reading {
  const counts: Record<string, number> = Object.fromEntries(openStatuses.map((each) => [each, 0]))
  for (const open of openInvocations(machine)) {
    const status = statusOf(machine, open)
    counts[status] = (counts[status] ?? 0) + 1
  }
  return counts
}

/** A registry whose values are taken when Prometheus asks. */
export function createMetrics(host: Host): Registry {
  const registry = new Registry()
  registry.registerMetric(host.measures.turnSeconds)
  for (const [name, [type, help, read, label]] of Object.entries<Metric>(metricTable)) {
    const collect = (): void => {
      const reading = host.isOpen ? read(host) : 0
      metric.reset()
      if (label === undefined) metric.inc(Number(reading))
      else
        for (const [value, count] of Object.entries<number>(reading as Record<string, number>))
          metric.inc({ [label]: value }, count)
    }
    const options = {
      name,
      help,
      labelNames: label === undefined ? [] : [label],
      registers: [registry],
      collect,
    }
    const metric: Gauge | Counter = type === 'gauge' ? new Gauge(options) : new Counter(options)
  }
  return registry
}
