/** How the commands report the health of rules and senders. */
import type { RuleHealth } from '../engine/bundle-health.js'
import type { SenderStatus } from '../engine/fleet-clock.js'
import type { SenderFault } from '../engine/sender-faults.js'
import { counted, shown } from './describe.js'

const seconds = (ms: number): string => `${Math.round(ms / 1_000)} s`
const named = (name: string): string => (name === '' ? 'the sender without a name' : shown(name))

/** Names a sender, its fault and the remedy. */
export function describeFault({ sender, kind, count, distanceMs }: SenderFault): string {
  const details = {
    ahead: `dated ${seconds(distanceMs)} ahead of the leader; correct its clock, or the time zone of its records`,
    late: `too late for some rules, the last ${seconds(distanceMs)} behind the watermark; correct its clock, make it send in order, or raise time.lateness`,
    reused_id:
      'with the id of a different event, which did not count; if the field id does not identify a record, add ?id=none or ?format=',
    invalid: 'that could not be read; the responses to its requests say why',
  }
  return `${named(sender)} sent ${counted(count, 'event')} ${details[kind]}`
}

export function describeHealth(health: RuleHealth): string {
  const { name, evaluated, matched, failed, lastError, isFailing } = health
  const counts = `${evaluated} evaluated, ${matched} matched, ${failed} failed`
  const error = lastError === null ? '' : `; last error: ${shown(lastError)}`
  return `rule ${shown(name)}${isFailing ? ' is FAILING' : ''}: ${counts}${error}`
}

/** The lines of `status` about what the watermark of a bundle waits for. */
export function describeSenders(senders: SenderStatus | null): string[] {
  if (senders === null) return []
  const { active, slowest, cutOff, graceMs } = senders
  const lines: string[] = []
  if (graceMs > 0)
    lines.push(`after an outage, the watermark waits ${seconds(graceMs)} more for backlogs`)
  if (slowest !== null) {
    lines.push(
      `${counted(active, 'active sender')}; the watermark waits for ${named(slowest.name)}, ${seconds(slowest.behindMs)} behind`,
    )
  }
  if (cutOff !== null) {
    lines.push(
      `${named(cutOff)} stays more than time.lag behind, so its events are late; correct its clock, or raise time.lag`,
    )
  }
  return lines
}
