import { ClustorError } from '../base/errors.js'
import { singleFlight } from '../base/single-flight.js'
import type { Reason } from '../telemetry/explanations.js'
import type { HealthReport } from '../telemetry/health.js'
import { packageVersion } from '../telemetry/package-version.js'
import { reasonTable } from '../telemetry/reasons.js'
import type { AdminReply, AdminRequest } from './http.js'
import { parameter } from './route.js'
import type { Route } from './route.js'
import type { AdminSubject } from './subject.js'

/** What a kubelet and a Prometheus ask for, without a certificate. */
export function probeRoutes({
  health,
  why,
  registry,
  isApplicationActive,
  metricsRole = 'none',
}: AdminSubject): readonly Route[] {
  const metrics = singleFlight(async () => Buffer.from(await registry.metrics()))
  // An answer proves that the event loop moves. Neither quorum nor disk belongs here: a restart mends neither.
  const live = (path: string): Route => ({
    method: 'get',
    path,
    role: 'none',
    summary: 'Liveness probe; succeeds as long as the event loop runs.',
    handle: () => ({ status: 'ok' }),
  })
  const ready = (path: string): Route => ({
    method: 'get',
    path,
    role: 'none',
    summary: 'Readiness probe; 503 if a check is unhealthy.',
    handle: readiness,
  })
  const readiness = async (request: AdminRequest, reply: AdminReply): Promise<HealthReport> => {
    const check = parameter(request, 'check')
    if (check !== undefined && !health.has(check)) throw unknownCheck(check)
    const report = await health.report(check)
    reply.code(report.status === 'unhealthy' ? 503 : 200)
    return { ...report, version: packageVersion, uptime_seconds: Math.round(process.uptime()) }
  }
  return [
    ...['/livez', '/healthz', '/health'].map(live),
    ...['/readyz', '/readyz/:check', '/ready'].map(ready),
    {
      method: 'get',
      path: '/activez',
      role: 'none',
      summary:
        "Probe for a proxy; 503 unless this node's application is the active one of `standby`.",
      handle: (_, reply) => {
        const isActive = isApplicationActive()
        reply.code(isActive ? 200 : 503)
        return { status: isActive ? 'active' : 'inactive' }
      },
    },
    {
      method: 'get',
      path: '/readyz/why',
      role: 'observer',
      summary: 'The reasons that affect readiness.',
      handle: async () => ({ reasons: (await why.reasons()).filter(countsForReadiness) }),
    },
    {
      method: 'get',
      path: '/metrics',
      role: metricsRole,
      summary: 'Prometheus metrics. Requires the observer role if `metricsPlain = false`.',
      handle: (_, reply) => {
        reply.type(registry.contentType)
        return metrics()
      },
    },
  ]
}

const countsForReadiness = ({ code }: Reason): boolean =>
  !Object.hasOwn(reasonTable, code) || reasonTable[code as keyof typeof reasonTable].check !== null

const unknownCheck = (check: string): ClustorError =>
  new ClustorError('ERR_NOT_FOUND', `there is no readiness check ${check}`, { fields: { check } })
