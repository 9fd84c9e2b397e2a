import type { Derived } from './derived.js'

/** The charge for the objects of a derived event, without its text. */
export const derivedBytesMin = 768

/** The charge for a derived event that is kept only because a sink waits for it. */
export const derivedBytes = ({ event }: Derived): number =>
  derivedBytesMin + Buffer.byteLength(JSON.stringify(event))

/** How many of the newest events of a list fit into a budget. */
export function countFitting(events: readonly Derived[], limitBytes: number): number {
  let bytes = 0
  return (
    events.length - 1 - events.findLastIndex((each) => (bytes += derivedBytes(each)) > limitBytes)
  )
}
