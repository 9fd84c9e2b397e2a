import type { FastifyInstance, FastifyReply } from 'fastify'
import { jsonLine } from 'clustor/service'
import type { Host } from '../host/host.js'
import { clusterStatus } from '../control/status.js'
import { comparePartition, detectPartition } from '../control/partition.js'
import { performanceRows } from '../control/performance.js'
import { verifyCluster } from '../control/verify.js'
import type { Notice } from '../observe/event-board.js'
import { assertKnown } from '../control/nodes.js'

/** The cluster as this node sees it. */
export function clusterRoutes(host: Host, app: FastifyInstance): void {
  app.get('/v1/cluster', () => clusterStatus(host))
  app.get('/v1/cluster/members', () => ({ members: members(host) }))
  app.get<{ Querystring: { after?: string } }>('/v1/cluster/events', ({ query }, reply) => {
    stream(host, Number(query.after ?? 0), reply)
  })
  app.post<{ Body: { node: string } }>('/v1/cluster/ping', ({ body }) => ping(host, body.node))
  app.post<{ Body: { deep?: boolean; node?: string } }>('/v1/cluster/verify', ({ body }) => {
    if (body.node !== undefined) assertKnown(host, body.node)
    return verifyCluster(host, body)
  })
  app.get('/v1/performance', () => performanceRows(host))
  app.get('/v1/partition', () => detectPartition(host))
  app.get('/v1/partition/compare', () => comparePartition(host))
}

function members(host: Host): Record<string, unknown>[] {
  const now = Date.now()
  const sorted = host.gossip.members().toSorted((left, right) => left.id.localeCompare(right.id))
  return sorted.map(({ id, status, heardAt, meta, address }) => ({
    id,
    status: fenceOf(host, id) ?? status,
    last_seen_ms: id === host.id ? 0 : now - heardAt,
    agents: meta?.agents ?? 0,
    address: id === host.id ? host.addressOf(id) : address,
    version: meta?.version ?? null,
    cpu_percent: meta?.cpuPercent ?? null,
    memory_bytes: meta?.memoryBytes ?? null,
    memory_limit_bytes: meta?.memoryLimitBytes ?? null,
  }))
}

/** What an operator has said about a node stands above what gossip finds. */
function fenceOf(host: Host, id: string): string | null {
  const fence = host.machine.nodes.get(id)?.fence ?? 'none'
  return fence === 'none' ? null : fence
}

/** Server-sent events: what a reader missed, then what comes. */
function stream(host: Host, after: number, reply: FastifyReply): void {
  reply.hijack()
  const { raw } = reply
  raw.setHeader('content-type', 'text/event-stream').writeHead(200, { 'cache-control': 'no-cache' })
  const write = (notice: Notice): void => {
    raw.write(`id: ${notice.id}\ndata: ${jsonLine(notice)}\n\n`)
  }
  raw.write(': watching\n\n')
  for (const notice of host.events.since(after)) write(notice)
  const end = host.events.listen(write)
  raw.on('close', end)
}

interface Path {
  readonly path: string
  readonly rtt_ms: number | null
  readonly result: string
}

/** By this node and by another one: so an unreachable node and an unreachable way look different. */
async function ping(host: Host, node: string): Promise<{ paths: Path[] }> {
  const helper = host.gossip
    .members()
    .find(({ id, status }) => id !== host.id && id !== node && status === 'alive')
  const direct = await timed(`${host.id} → ${node}`, () =>
    host.peers.call(node, 'ping', {}, { timeoutMs: 2_000 }),
  )
  if (helper === undefined) return { paths: [direct] }
  const { id } = helper
  const over = await timed(`${host.id} → ${id} → ${node}`, () =>
    host.peers.call(id, 'ping-for', { node }),
  )
  return { paths: [direct, over] }
}

async function timed(path: string, call: () => Promise<unknown>): Promise<Path> {
  const sentAt = performance.now()
  try {
    await call()
    return { path, rtt_ms: performance.now() - sentAt, result: 'ok' }
  } catch (error) {
    return { path, rtt_ms: null, result: (error as Error).message }
  }
}
