import type { FastifyInstance } from 'fastify'
import { version } from '../../core/version.js'
import type { Services } from '../services.js'
import { nodeStatus } from '../cluster/status.js'

const open = { config: { access: 'public' } } as const

/** What monitoring asks, on every port that speaks HTTP. */
export function probeRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { health, metrics } = services
  const about = (): object => ({ version, uptime_seconds: Math.floor(process.uptime()) })
  return async (app) => {
    for (const path of ['/health', '/healthz', '/livez']) {
      app.get(path, open, () => ({ status: 'ok', ...about() }))
    }
    for (const path of ['/ready', '/readyz']) {
      app.get(path, open, async (_request, reply) => {
        const { status, checks } = await health.report()
        return reply.status(status === 'unhealthy' ? 503 : 200).send({ status, checks, ...about() })
      })
    }
    app.get('/metrics', open, async (_request, reply) =>
      reply.type(metrics.registry.contentType).send(await metrics.registry.metrics()),
    )
    app.get('/status', open, () => nodeStatus(services))
    await Promise.resolve()
  }
}
