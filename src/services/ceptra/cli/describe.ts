import { printable } from 'clustor/service'
import type { DerivedEvent } from '../engine/outbox.js'

/** A derived event on one line. */
export function describeEvent({ id, time, status, rule, data }: DerivedEvent): string {
  const { labels, ...rest } = data
  // The labels of a lane read like fields, and the payload often repeats them.
  const isLane =
    typeof labels === 'object' &&
    labels !== null &&
    !Array.isArray(labels) &&
    !('annotations' in data)
  const isRepeated =
    isLane &&
    Object.entries(labels).every(([name, value]) => !(name in rest) || shown(rest[name]) === value)
  const fields = Object.entries(isRepeated ? { ...labels, ...rest } : data).map(
    ([name, value]) => `${shown(name)}=${shown(value)}`,
  )
  return `${moment(time)}  ${status.padEnd(8)}  ${rule}  ${fields.join(' ')}  ${id}`
}

/** A sender's text must not move the cursor of a terminal, or forge a line. */
export const shown = (value: unknown): string =>
  typeof value === 'string' && !/\p{Cc}/u.test(value)
    ? value
    : printable(JSON.stringify(value ?? null))

/** To the second, in UTC. */
export const moment = (time: string | number): string =>
  new Date(time).toISOString().slice(0, 19).replace('T', ' ')

/** Such as `1 alert`, `2 alerts`. */
export const counted = (count: number, what: string): string =>
  `${count} ${what}${count === 1 ? '' : 's'}`

/** Says something beside the output. */
export function note(message: string): void {
  console.error(`ceptra: ${message}`)
}
