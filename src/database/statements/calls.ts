/** The time limit and the refusals of a database's calls, on either kind of log. */
import { encodeFailure } from '../../machine/codec/replies.js'
import { deadlineOf } from '../../machine/entries/caller-time.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'

/** A call whose caller has given up may still be applied, so it gets this much time. */
const timeoutMsMin = 1_000

/** How long the SQL of a proposal may run. */
export function timeoutOf(proposal: Uint8Array, machine: MachineParts): number {
  const deadlineMs = deadlineOf(proposal)
  if (deadlineMs === null) return machine.defaultTimeoutMs()
  return Math.max(timeoutMsMin, deadlineMs - Date.now())
}

/** Whether the caller of a proposal has given up. A client that sends it again after that says that one millisecond is left. */
export const isPastDeadline = (proposal: Uint8Array): boolean =>
  Date.now() + 1 >= (deadlineOf(proposal) ?? Infinity)

/** A library's write has no key, so one that began late could not be told from its caller's repetition. */
export const pastDeadlineReply = (): Uint8Array =>
  encodeFailure(
    'ERR_BUSY',
    'the write had not begun when its time ran out, so nothing was changed; run it again',
  )

export const beyondSizeLimit = (name: string, bytesMax: number): string =>
  `${name} would grow the database beyond its max_page_count (${bytesMax} bytes), so nothing was changed; delete rows, or raise that limit in connect`

export const notDeployedReply = (what: 'command' | 'query', name: string): Uint8Array =>
  encodeFailure(
    'ERR_NOT_DEPLOYED',
    `the node that got the call does not have the ${what} ${name.slice(0, 100)}; retry when it is deployed on every node`,
  )

/** The reply to an entry that was not computed on the state to which it is applied. */
export const staleBaseReply = (): Uint8Array =>
  encodeFailure(
    'ERR_BUSY',
    'the database changed before this call reached the log, so it was not applied; call it again',
  )
