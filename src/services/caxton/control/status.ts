import type { Host } from '../host/host.js'
import { pausedInstances } from '../invocations/report.js'
import { deadLetterFills } from './queues.js'

export interface ClusterStatus {
  readonly node: string
  /** As the runbook shows it. */
  readonly status: string
  readonly operations: string
  readonly queued_writes: number
  readonly nodes: { readonly active: number; readonly total: number }
  readonly leader: string | null
  readonly term: number
  readonly agents: number
  /** Brakes that are on, in words. */
  readonly notes: readonly string[]
}

/** Raft decides whether this node is on the side of the majority; gossip only counts. */
export function clusterStatus(host: Host): ClusterStatus {
  const { leader, term } = host.partition.status()
  const isMajority = host.delivery.hasMajority
  const members = host.gossip.members()
  const paused = pausedInstances(host.machine)
  const health = paused.length === 0 ? 'HEALTHY' : 'DEGRADED'
  return {
    node: host.id,
    status: isMajority ? `${health} (majority partition)` : 'DEGRADED (minority partition)',
    operations: isMajority ? 'READ-WRITE' : 'READ-ONLY',
    queued_writes: host.outbox.waiting,
    nodes: {
      active: members.filter(({ status }) => status === 'alive').length,
      total: members.length,
    },
    leader: isMajority ? leader : null,
    term,
    agents: host.machine.agents().length,
    notes: [...notesOf(host), ...pauseNotes(paused), ...deadLetterNotes(host)],
  }
}

function pauseNotes([first, ...others]: readonly string[]): string[] {
  if (first === undefined) return []
  const subject = others.length === 0 ? `${first} is` : `${first} and ${others.length} more are`
  return [`${subject} paused: see \`caxton invocation list --status paused\``]
}

const deadLetterNotes = (host: Host): string[] =>
  Object.entries(deadLetterFills(host))
    .filter(([, fill]) => fill >= 0.5)
    .map(
      ([app, fill]) =>
        `the app ${app} has ${Math.floor(100 * fill)}% of the dead letters at which messages to its failing agents and keys are refused: see \`caxton invocation list --status failed\``,
    )

function notesOf(host: Host): string[] {
  const { settings } = host.machine
  const notes: [string, string][] = [
    ['breaker', 'the circuit breaker is on: see `caxton circuit-breaker status`'],
    ['shed', 'load is shed: end it with `caxton cluster shed-load --percentage 0`'],
    ['manual-healing', 'queued writes wait for `caxton cluster resolve-partition`'],
  ]
  const found = notes.filter(([key]) => settings.has(key)).map(([, note]) => note)
  return host.emergency.isStopped
    ? [...found, 'agents were stopped in an emergency: `caxton emergency resume` ends that']
    : found
}
