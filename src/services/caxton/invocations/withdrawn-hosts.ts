/** A running turn keeps its settings, and so may still need a host that a later deployment has taken away. */
import { grantFor } from '../agents/fetch.js'
import type { Call } from '../sandbox/protocol.js'
import { deploymentOf } from '../state/deployments.js'
import { busyInstances } from '../state/instances.js'
import type { Resident } from '../state/instances.js'
import { invocationId } from '../state/invocations.js'
import type { Agent, Waiting } from '../state/types.js'

const namedMax = 5

/** @returns why a call must wait for an operator. A host that the turn never had is an error for the agent instead. */
export function pauseReasonOf(agent: Agent, waiting: Waiting, call: Call): string | undefined {
  if (waiting.deployment === undefined || !('url' in call) || !URL.canParse(call.url))
    return undefined
  const url = new URL(call.url)
  if (grantFor(url, agent.hosts) !== undefined) return undefined
  const { hosts, env } = deploymentOf(agent, waiting)
  // A deployment that was replaced before format 4 has not kept its hosts.
  const hadHost =
    hosts === undefined
      ? Object.values(env).some((value) => value.startsWith(url.origin))
      : grantFor(url, hosts) !== undefined
  return hadHost
    ? `${agent.name} may no longer reach ${url.origin}; deploy it with that host again, or end the turn with \`caxton invocation cancel --force\``
    : undefined
}

/** One warning for each host that running turns have lost. */
export function withdrawnHostWarnings(resident: Resident): string[] {
  const { agent } = resident
  const turnsByHost = new Map<string, string[]>()
  for (const { address, mailbox } of busyInstances(resident)) {
    for (const waiting of mailbox) {
      const { hosts = [] } = deploymentOf(agent, waiting)
      for (const host of hosts.filter((each) => !agent.hosts.includes(each))) {
        const ids = turnsByHost.get(host) ?? []
        ids.push(invocationId({ address, message: waiting.message.message_id }))
        turnsByHost.set(host, ids)
      }
    }
  }
  return [...turnsByHost].map(([host, ids]) => {
    const more = ids.length > namedMax ? ` and ${ids.length - namedMax} more` : ''
    const turns = ids.slice(0, namedMax).join(', ') + more
    return `${host} is no longer granted to ${agent.name}, but these running turns began with it: ${turns}. A turn that calls it pauses until you deploy with that host again`
  })
}
