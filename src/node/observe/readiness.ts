import type { Facts } from '../../telemetry/facts.js'
import type { Health } from '../../telemetry/health.js'
import { explain, reasonTable } from '../../telemetry/reasons.js'
import type { CheckName } from '../../telemetry/reason-row.js'

/** Whether a node should get traffic, as far as one check can say: the reasons that count for it are its message. */
export function checkHealth(check: CheckName, facts: Facts): Health {
  const reasons = explain(facts).filter(({ code }) => reasonTable[code].check === check)
  const [first] = reasons
  if (first === undefined) return { status: 'ok' }
  const more = reasons.length > 1 ? ` And ${reasons.length - 1} more: \`clustor why\`.` : ''
  return {
    status: stillTakesTraffic(check, facts, reasons.length) ? 'degraded' : 'unhealthy',
    message: `${first.sentence}${more}`,
  }
}

/** A single partition without a leader must not take a node with many others out of service, nor one that is created on all nodes at once, nor a certificate that is yet to end. */
function stillTakesTraffic(check: CheckName, facts: Facts, count: number): boolean {
  if (check === 'certificate') return (facts.certificateMs ?? 0) > 0
  const { partitions, opening, startWaitsFor } = facts
  const isServing = startWaitsFor === null && partitions.length > 0
  return check === 'partitions' && isServing && count - opening.length <= partitions.length / 2
}
