import type { FastifyInstance } from 'fastify'
import { rebalance } from '../control/balance.js'
import { membersOf } from '../control/nodes.js'
import { changeMember } from '../control/raft-member.js'
import type { MemberAction } from '../control/raft-member.js'
import { runHook } from '../control/hooks.js'
import type { HookRequest } from '../control/hooks.js'
import type { Host } from '../host/host.js'
import type { CallerRequest } from '../messages/callers.js'
import type { Query } from '../network/reports.js'

/** What nodes ask each other. */
export function peerRoutes(host: Host, app: FastifyInstance): void {
  app.post<{ Body: { payloads: string[] } }>('/v1/peer/propose', ({ body }) =>
    host.proposals.serve(body.payloads.map((payload) => Buffer.from(payload, 'latin1'))),
  )
  app.post<{ Body: { node: string } }>('/v1/peer/lease', async ({ body }) => {
    await host.delivery.placement.grant(body.node)
    return {}
  })
  app.post<{ Body: { name: string; query: Query } }>('/v1/peer/report', ({ body }) =>
    host.reports.own(body.name, body.query),
  )
  app.post<{ Body: { agents: string[] } }>('/v1/peer/released', async ({ body }) => {
    await host.delivery.released(body.agents)
    return {}
  })
  app.post<{ Body: { id: string } }>('/v1/peer/join', () => ({ members: membersOf(host) }))
  app.post<{ Body: { node: string; action: MemberAction } }>(
    '/v1/peer/member',
    async ({ body }) => ({
      result: await changeMember(host, body.node, body.action),
    }),
  )
  app.post<{ Body: { dryRun: boolean } }>('/v1/peer/rebalance', ({ body }) => rebalance(host, body))
  app.post<{ Body: HookRequest }>('/v1/peer/hook', ({ body }) => runHook(host.config.values, body))
  app.post('/v1/peer/stand-by', () => {
    setTimeout(() => {
      host.life.standBy()
    }, 100)
    return {}
  })
  app.post('/v1/peer/rebuild', (_request, reply) => {
    // The listener that answers closes with the node: tell first where the old files will be.
    setTimeout(() => {
      host.life.rebuild()
    }, 100)
    return reply.send({ kept: 'damaged-… in its data directory' })
  })
  app.post<{ Body: CallerRequest }>('/v1/peer/caller', ({ body }) => host.callers.serve(body))
  app.post('/v1/peer/ping', () => ({ node: host.id }))
  /** Whether this node reaches another one: tells a dead node from a cut way. */
  app.post<{ Body: { node: string } }>('/v1/peer/ping-for', async ({ body }) => {
    const sentAt = performance.now()
    await host.peers.call(body.node, 'ping', {}, { timeoutMs: 2_000 })
    return { rtt_ms: performance.now() - sentAt }
  })
}
