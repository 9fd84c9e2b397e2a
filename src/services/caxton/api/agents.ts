import { randomUUID } from 'node:crypto'
import type { FastifyInstance } from 'fastify'
import { checkAgent } from '../agents/deploy.js'
import type { CheckedAgent, GivenAgent } from '../agents/deploy.js'
import { CaxtonError } from '../base/errors.js'
import { isListOf, isRecord } from '../base/json.js'
import type { Host } from '../host/host.js'
import { withdrawnHostWarnings } from '../invocations/withdrawn-hosts.js'
import type { Resident } from '../state/agents.js'
import type { AgentPlan, Wanted } from '../state/types.js'

const partBytes = 1024 * 1024

/** Agents: deploy, look at, suspend, resume, delete. */
export function agentRoutes(host: Host, app: FastifyInstance): void {
  app.get('/v1/agents', () => ({
    agents: [...host.machine.residents.values()].map(describeAgent),
  }))
  app.post<{ Body: { agents: GivenAgent[]; take_over?: unknown } }>(
    '/v1/agents',
    async ({ body }, reply) => {
      if (!isRecord(body) || !isListOf(body.agents, isRecord) || body.agents.length === 0)
        throw new CaxtonError('ERR_INVALID_AGENT', 400, 'the request names no agents')
      const warnings: string[] = []
      const agents = await deploy(host, body.agents, {
        takeOver: body.take_over === true,
        warn: (warning) => warnings.push(warning),
      })
      const unlisted = unlistedBeside(host, body.agents)
      for (const { name } of body.agents)
        warnings.push(...withdrawnHostWarnings(residentOf(host, name)))
      return reply.status(201).send({
        agents,
        ...(unlisted.length > 0 && { unlisted }),
        ...(warnings.length > 0 && { warnings }),
      })
    },
  )
  app.get<{ Params: { name: string } }>('/v1/agents/:name', ({ params }) =>
    describeAgent(residentOf(host, params.name)),
  )
  app.get<{ Params: { name: string } }>('/v1/agents/:name/logs', ({ params }) =>
    host.reports.gather('logs', { agent: residentOf(host, params.name).agent.name }),
  )
  app.delete<{ Params: { name: string } }>('/v1/agents/:name', async ({ params }) => {
    const { agent } = residentOf(host, params.name)
    await host.proposals.settle({ kind: 'remove', at: Date.now(), agents: [agent.name] })
    return { name: agent.name, status: 'deleted' }
  })
  const wantRoute = (verb: string, wanted: Wanted): void => {
    app.post<{ Params: { name: string } }>(`/v1/agents/:name/${verb}`, async ({ params }) => {
      const { agent } = residentOf(host, params.name)
      await host.proposals.settle({ kind: 'want', at: Date.now(), agents: [agent.name], wanted })
      return describeAgent(residentOf(host, params.name))
    })
  }
  wantRoute('suspend', 'suspended')
  wantRoute('resume', 'running')
  olderRoutes(host, app)
}

interface OlderAgent {
  readonly name: string
  readonly wasm_module: string
  readonly resource_limits?: {
    readonly max_memory_bytes?: number
    readonly max_execution_time_ms?: number
  }
}

/** The first API that agents were deployed by: one module at a time. */
function olderRoutes(host: Host, app: FastifyInstance): void {
  app.get('/api/v1/agents', () => [...host.machine.residents.values()].map(describeAgent))
  app.get<{ Params: { name: string } }>('/api/v1/agents/:name', ({ params }) =>
    describeAgent(residentOf(host, params.name)),
  )
  app.post<{ Body: OlderAgent }>('/api/v1/agents', async ({ body }, reply) => {
    const { name, wasm_module: code, resource_limits: limits = {} } = body
    const { max_memory_bytes: memoryBytes, max_execution_time_ms: turnMs } = limits
    const given = {
      ...(memoryBytes === undefined ? {} : { memoryBytes }),
      ...(turnMs === undefined ? {} : { turnMs }),
    }
    const [agent] = await deploy(host, [{ name, code, limits: given }])
    return reply.status(201).send(agent)
  })
}

/** By name, by id, or by as much of the id as tables show. */
export function residentOf(host: Pick<Host, 'machine'>, name: string): Resident {
  const { residents } = host.machine
  const found =
    residents.get(name) ??
    [...residents.values()].find(({ agent }) => name.length >= 8 && agent.id.startsWith(name))
  if (found !== undefined) return found
  throw new CaxtonError('agent-not-found', 404, `there is no agent ${name}`, {
    help: name.includes('/')
      ? 'this concerns a whole agent; `caxton invocation cancel` stops the turn of one key'
      : 'see `caxton agent list`',
  })
}

/** Stores the code, then names the agents in one entry: an app is there as a whole or not at all. */
export async function deploy(
  host: Pick<Host, 'pool' | 'machine' | 'proposals' | 'format'>,
  given: readonly GivenAgent[],
  { takeOver = false, warn }: { takeOver?: boolean; warn?: (warning: string) => void } = {},
): Promise<unknown[]> {
  const checked = await Promise.all(given.map((agent) => checkAgent(host.pool, agent, host)))
  const plans = checked.map(({ plan }) => plan)
  if (!takeOver && host.machine.ofOtherApps(plans).length > 0) throw owned(host, plans)
  for (const agent of checked) await storeCode(host, agent)
  const agents = plans.map((plan) => ({ ...plan, id: randomUUID() }))
  const answer = await host.proposals.settle({
    kind: 'deploy',
    at: Date.now(),
    agents,
    ...(takeOver && host.format !== undefined ? { takeOver } : {}),
  })
  if (answer.kind === 'done' && answer.count < 0) throw owned(host, plans)
  for (const warning of checked.flatMap(({ warnings }) => warnings)) warn?.(warning)
  return agents.map(({ name }) => describeAgent(residentOf(host, name)))
}

function owned({ machine }: Pick<Host, 'machine'>, plans: readonly AgentPlan[]): CaxtonError {
  const owners = machine
    .ofOtherApps(plans)
    .map(({ name, app }) => `${name} belongs to the app ${app}`)
  return new CaxtonError('ERR_AGENT_OWNED', 409, `nothing was deployed: ${owners.join('; ')}`, {
    help: 'rename the agent, or take it over with its state and mailbox: --take-over, or "take_over": true',
  })
}

/** The agents that the apps of a deployment still have although it does not name them. */
function unlistedBeside(
  { machine }: Host,
  given: readonly GivenAgent[],
): { name: string; app: string }[] {
  const apps = new Set(given.map(({ app }) => app))
  const names = new Set(given.map(({ name }) => name))
  return machine
    .agents()
    .filter(({ name, app }) => apps.has(app) && !names.has(name))
    .map(({ name, app }) => ({ name, app }))
}

async function storeCode(
  host: Pick<Host, 'proposals'>,
  { plan, code }: CheckedAgent,
): Promise<void> {
  for (let offset = 0; offset < code.length; offset += partBytes) {
    const bytes = code.subarray(offset, offset + partBytes)
    await host.proposals.storeCode({
      sha256: plan.code,
      offset,
      totalBytes: code.length,
      bytes,
    })
  }
}

export function describeAgent({ agent, totals, instances }: Resident): Record<string, unknown> {
  const { id, name, app, kind, node, turns, failures, lastError, description, tools } = agent
  const status = statusOf(agent)
  return {
    id,
    name,
    app,
    kind,
    status,
    fast: agent.fast === true,
    node,
    key_nodes: agent.keyPlacement?.nodes ?? (node === null ? [] : [node]),
    messages: turns,
    waiting: totals.waiting,
    keys: instances.size,
    failures,
    last_error: lastError,
    description,
    tools,
    deployed_at: new Date(agent.deployedAt).toISOString(),
  }
}

function statusOf(agent: Resident['agent']): string {
  if (agent.wanted !== 'running') return agent.wanted
  if (agent.brokenUntil > Date.now()) return 'failed'
  return agent.node === null ? 'loaded' : 'running'
}
