import type { FastifyInstance } from 'fastify'
import type { Services } from '../node/services.js'
import { guardMetrics } from '../telemetry/guard.js'

/** GET /metrics, guarded: an output with a name in `_seconds` is none. */
export function probeRoutes(app: FastifyInstance, services: () => Services): void {
  app.get('/metrics', { config: { role: 'none' } }, async (_, reply) => {
    const { registry } = services().node
    return reply
      .type(registry?.contentType ?? 'text/plain')
      .send(guardMetrics((await registry?.metrics()) ?? ''))
  })
}
