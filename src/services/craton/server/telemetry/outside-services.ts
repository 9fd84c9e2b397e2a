import type { Reason } from 'clustor/admin'
import type { Services } from '../services.js'

/** Reports failed calls to the key service and the trace collector in `why`, and those to the key service in `/ready`. */
export function reportOutsideServices({ replica, master, tenants, tracer }: Services): void {
  const keyProblem = (): string | null => master.problem(() => tenants.list().map(({ key }) => key))
  replica.health.add('master_key', () => {
    const message = keyProblem()
    return message === null ? { status: 'ok' } : { status: 'degraded', message }
  })
  replica.why.add('craton-services', () => [
    ...keyReasons(keyProblem()),
    ...traceReasons(tracer.problem),
  ])
}

function keyReasons(problem: string | null): Reason[] {
  if (problem === null) return []
  const sentence = `A tenant's key is unavailable: ${problem}.`
  const help = 'Restore access to the master key. The next request of that tenant tries again.'
  return [{ code: 'master-key-unavailable', subject: 'master key', sentence, help, canWait: false }]
}

function traceReasons(problem: string | null): Reason[] {
  if (problem === null) return []
  const sentence = `Spans are being dropped: ${problem}.`
  const help = 'Check telemetry.tracing_endpoint and OTEL_EXPORTER_OTLP_HEADERS.'
  return [{ code: 'tracing-failing', subject: 'collector', sentence, help, canWait: true }]
}
