/** Which dead letters a replay delivers again. */
import type { LetterFilter } from './commands.js'
import type { InvocationRecord } from './invocation-record.js'
import type { InvocationRecords } from './invocation-records.js'
import { invocationId } from './invocations.js'
import { indexOf } from './journal.js'
import type { DeadLetter, Waiting } from './types.js'

export function matchesFilter(
  filter: LetterFilter,
  { message, at }: DeadLetter,
  records: InvocationRecords | undefined,
): boolean {
  const { address = message.receiver, app, cause } = records?.get(message) ?? {}
  return (
    at >= filter.since &&
    (filter.conversation === null || filter.conversation === message.conversation_id) &&
    (filter.app === undefined || filter.app === app || filter.app === cause?.app) &&
    (filter.id === undefined ||
      filter.id === invocationId({ address, message: message.message_id }))
  )
}

/** Whether a replay could repeat work that was cancelled, or that an asker has compensated for or may still compensate for. */
export function needsReplayById(
  { message }: DeadLetter,
  records: InvocationRecords | undefined,
): boolean {
  const seen = new Set<InvocationRecord>()
  for (let record = records?.get(message); record !== undefined && !seen.has(record);) {
    seen.add(record)
    if (
      record.status === 'open' ||
      record.isSuperseded === true ||
      record.letter?.wasCancelled === true
    )
      return true
    record = record.isAsk && record.parent !== undefined ? records?.find(record.parent) : undefined
  }
  return false
}

/** Call it when a turn ends. It marks the failed invocations that the turn has asked and then gone on without. */
export function supersedeFailedChildren(
  { journal, cancelledAt }: Pick<Waiting, 'journal' | 'cancelledAt'>,
  records: InvocationRecords | undefined,
): void {
  if (journal === undefined || records === undefined) return
  const { steps, actedOn } = indexOf(journal)
  for (const { call, answer } of steps) {
    if (cancelledAt === undefined && (answer?.position ?? call.after + 1) > actedOn) continue
    for (const child of records.withId(call.key ?? ''))
      if (child.status === 'failed' && child.parent !== undefined) child.isSuperseded = true
  }
}
