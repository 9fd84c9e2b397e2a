import type { Host } from '../host/host.js'
import { clusterStatus } from '../control/status.js'
import { stepOf } from './timeline.js'
import type { Step } from './timeline.js'

const traceMs = 60 * 60 * 1_000
const stepsMax = 20_000

/** What a node knows that helps somebody who was not there. Keys and contents of state are left out. */
export async function ownBundle(host: Host): Promise<Record<string, unknown>> {
  const steps: Step[] = []
  for await (const event of host.trace.read({ since: Date.now() - traceMs })) {
    steps.push(stepOf(event))
    if (steps.length > stepsMax) steps.shift()
  }
  const agents = [...host.machine.residents.values()].map(({ agent, totals, state }) => ({
    ...agent,
    env: Object.keys(agent.env),
    secrets: Object.keys(agent.secrets ?? {}),
    waiting: totals.waiting,
    stateKeys: [...state.keys()].slice(0, 100),
  }))
  return {
    'status.json': clusterStatus(host),
    'raft.json': host.partition.status(),
    'members.json': host.gossip.members(),
    'agents.json': agents,
    'notices.json': host.events.since(0),
    'configuration.json': maskedConfig(host),
    'trace.json': steps,
    'metrics.txt': (await host.node.registry?.metrics()) ?? '',
  }
}

const secretNames = /key|secret|token|password/i

/** The settings in force, without what is secret. */
export function maskedConfig({ config }: Host): Record<string, { value: unknown; source: string }> {
  return Object.fromEntries(
    Object.entries(config.values).map(([name, value]) => [
      name,
      {
        value: secretNames.test(name) && value !== null && value !== '' ? '***' : value,
        source: config.sources[name as keyof typeof config.sources],
      },
    ]),
  )
}
