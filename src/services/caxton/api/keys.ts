import type { FastifyInstance } from 'fastify'
import { shellWord } from 'clustor/service'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import type { Instance } from '../state/instances.js'
import { nodeOf } from '../state/key-placement.js'
import { timerIdOf } from '../state/timers.js'
import { residentOf } from './agents.js'

/** A key may contain slashes, and be longer than a named parameter may. */
interface KeyParams {
  readonly name: string
  readonly '*': string
}

const pageSize = 1_000

/** The instances of an agent by key: list, inspect, delete. */
export function keyRoutes(host: Host, app: FastifyInstance): void {
  app.get<{
    Params: { name: string }
    Querystring: Partial<Record<'prefix' | 'after', string | string[]>>
  }>('/v1/agents/:name/keys', ({ params, query }) => {
    const { instances } = residentOf(host, params.name)
    const [prefix, after] = [String(query.prefix ?? ''), String(query.after ?? '')]
    const keys = [...instances.keys()].filter((key) => key.startsWith(prefix) && key > after).sort()
    return {
      keys: keys.slice(0, pageSize).map((key) => summaryOf(instances.get(key) as Instance)),
      next: keys.length > pageSize ? keys[pageSize - 1] : null,
    }
  })
  app.get<{ Params: KeyParams }>('/v1/agents/:name/keys/*', ({ params }) =>
    detailsOf(instanceOf(host, params)),
  )
  app.delete<{ Params: KeyParams }>('/v1/agents/:name/keys/*', async ({ params }) => {
    const { address } = instanceOf(host, params)
    await host.proposals.settle({ kind: 'remove', at: Date.now(), agents: [address] })
    return { name: address, status: 'deleted' }
  })
}

function instanceOf(host: Host, { name, '*': key }: KeyParams): Instance {
  const { agent, instances } = residentOf(host, name)
  const instance = instances.get(key)
  if (instance !== undefined) return instance
  throw new CaxtonError(
    'ERR_NO_KEY',
    404,
    `${agent.name} has no state, message or timer for the key ${key}`,
    {
      help: `see \`caxton agent keys ${shellWord(agent.name)}\``,
    },
  )
}

const summaryOf = ({
  agent,
  key,
  counters,
  mailbox,
  timers,
  stateCharacters,
}: Instance): Record<string, unknown> => ({
  key,
  node: nodeOf(agent, key),
  messages: counters.turns,
  waiting: mailbox.length,
  timers: timers?.size ?? 0,
  state_bytes: stateCharacters,
  failures: counters.failures,
  last_error: counters.lastError,
})

function detailsOf(instance: Instance): Record<string, unknown> {
  const { agent, state, mailbox, timers, begun } = instance
  const valueOf = (text: string): unknown => (agent.kind === 'javascript' ? parsed(text) : text)
  return {
    ...summaryOf(instance),
    state: Object.fromEntries([...state].map(([name, text]) => [name, valueOf(text)])),
    mailbox: mailbox.slice(0, pageSize).map(({ message, at, tries }) => ({
      message_id: message.message_id,
      sender: message.sender,
      arrived_at: new Date(at).toISOString(),
      failures: tries,
      in_progress: message.message_id === begun,
    })),
    next_timers: (timers?.all() ?? [])
      .map((message) => ({ id: timerIdOf(message), in_ms: (message.due ?? 0) - Date.now() }))
      .sort((left, right) => left.in_ms - right.in_ms)
      .slice(0, pageSize),
  }
}

/** An earlier version of the agent may have been a module, whose values are bytes. */
function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}
