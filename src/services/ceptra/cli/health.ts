/** How the commands report the health of rules and senders. */
import type { RuleHealth } from '../engine/bundle-health.js'
import type { SenderStatus } from '../engine/fleet-clock.js'
import { counted, shown } from './describe.js'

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
  const seconds = (ms: number): string => `${Math.round(ms / 1_000)} s`
  const named = (name: string): string => (name === '' ? 'the sender without a name' : shown(name))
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
