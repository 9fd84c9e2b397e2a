import type { HealthReport } from 'clustor/admin'
import type { FastifyInstance } from 'fastify'
import { CratonError } from '../../core/errors.js'
import { version } from '../../core/version.js'
import type { Services } from '../services.js'

const open = { config: { access: 'public' } } as const
const message =
  'this node opens its log, or waits for the other nodes; see craton-admin cluster ping'

/** The report of a node that has no services yet. */
function starting(diskError: Error | null): HealthReport {
  const why =
    diskError === null ? message : `this node restarts after a disk error: ${diskError.message}`
  return {
    status: 'unhealthy',
    checks: { start: { status: 'unhealthy', duration_ms: 0, message: why } },
  }
}

/** What monitoring asks, on every port that speaks HTTP.
 *  @param current null while the node starts. @param diskError why it starts again, if a disk error is the reason. */
export function addProbeRoutes(
  app: FastifyInstance,
  current: () => Services | null,
  diskError: () => Error | null = () => null,
): void {
  const about = (): object => ({ version, uptime_seconds: Math.floor(process.uptime()) })
  for (const path of ['/health', '/healthz', '/livez']) {
    app.get(path, open, () => ({ status: 'ok', ...about() }))
  }
  for (const path of ['/ready', '/readyz']) {
    app.get(path, open, async (_request, reply) => {
      const { status, checks } = (await current()?.health.report()) ?? starting(diskError())
      return reply.status(status === 'unhealthy' ? 503 : 200).send({ status, checks, ...about() })
    })
  }
  app.get('/metrics', open, async ({ protocol, socket }, reply) => {
    const { config, metrics } = started(current())
    if (
      !config.telemetry.metrics_plain &&
      protocol === 'http' &&
      socket.localAddress !== undefined
    ) {
      throw new CratonError('forbidden', 'telemetry.metrics_plain is false; ask with https')
    }
    return reply.type(metrics.registry.contentType).send(await metrics.registry.metrics())
  })
}

/** @throws unavailable while the node starts. */
export function started(services: Services | null): Services {
  if (services === null) throw new CratonError('unavailable', message)
  return services
}
