/** A turn that has made calls keeps the code and settings with which it began. */
import { busyInstances, preserve } from './instances.js'
import type { Resident } from './instances.js'
import type { Agent, Deployment, Waiting } from './types.js'

/** Call it before a deployment replaces the agent. It also forgets earlier deployments whose turns have all ended. */
export function pinRunningTurns(
  resident: Resident,
  { keepsHosts }: { readonly keepsHosts: boolean },
): void {
  const { agent } = resident
  const { epoch, kind, code, limits, env, retry, loading } = agent
  const known: Agent['earlier'] = {
    ...agent.earlier,
    [epoch]: {
      kind,
      code,
      limits,
      env,
      retry,
      loading,
      hosts: keepsHosts ? agent.hosts : undefined,
    },
  }
  const used = new Set<number>()
  for (const instance of busyInstances(resident)) {
    for (const [position, waiting] of instance.mailbox.entries()) {
      // Before format 3, a turn without a key lets other messages pass between its tries.
      const isRunning =
        waiting.message.message_id === instance.begun ||
        (waiting.answers !== undefined && waiting.tries > 0)
      if (!isRunning) continue
      used.add(waiting.deployment ?? epoch)
      // The deployment may repair what has paused the turn.
      const parked = waiting.parked?.pause === undefined ? waiting.parked : undefined
      preserve(resident, instance)
      instance.mailbox[position] = { ...waiting, parked, deployment: waiting.deployment ?? epoch }
    }
  }
  agent.earlier = Object.fromEntries(Object.entries(known).filter(([id]) => used.has(Number(id))))
}

/** What a message runs on. */
export const deploymentOf = (agent: Agent, { deployment }: Waiting): Deployment =>
  (deployment === undefined ? undefined : agent.earlier?.[deployment]) ?? agent

/** The hashes of all code that an agent may still run. */
export const codesOf = (agent: Agent): string[] =>
  [agent, ...Object.values(agent.earlier ?? {})].map(({ code }) => code)
