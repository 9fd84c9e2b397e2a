import type { Facts, PartitionFacts } from '../../telemetry/facts.js'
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

/** Once its replicas have caught up, a node stays in service while at least half of its partitions serve, not counting those that are being created, and until its
 *  certificate has expired. A full disk affects all partitions, whichever has noticed it first. */
function stillTakesTraffic(check: CheckName, facts: Facts, count: number): boolean {
  if (check === 'certificate') return (facts.certificateMs ?? 0) > 0
  const { partitions, opening, startWaitsFor, catchingUp = [] } = facts
  if (check === 'lifecycle' || startWaitsFor !== null || partitions.length === 0) return false
  if (check === 'partitions' && catchingUp.length > 0) return false
  if (check === 'disks' && partitions.some(hasFailingDisk)) return false
  const stoppedCount = partitions.filter(({ stopped }) => stopped !== null).length
  const leaderlessCount = check === 'partitions' ? count - opening.length : 0
  return stoppedCount + leaderlessCount <= partitions.length / 2
}

const hasFailingDisk = ({ diskFull, transferError = null }: PartitionFacts): boolean =>
  diskFull !== null || transferError !== null
