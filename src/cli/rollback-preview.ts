import type { RollbackPreview } from '../control.js'

/** What a rollback keeps and abandons. */
export function describeRollback(
  { index, storedMs, abandonedCount }: RollbackPreview,
  target: { readonly index?: number; readonly at?: number },
): string[] {
  const when = storedMs === null ? '' : ` (written by ${new Date(storedMs).toISOString()})`
  const summary = `kept: entries up to ${index}${when}; abandoned: ${abandonedCount} later ${abandonedCount === 1 ? 'entry' : 'entries'}`
  const isExact = target.at === undefined || target.index !== undefined || abandonedCount === 0
  if (isExact) return [summary]
  return [
    summary,
    'That is the last upload before --at, so any writes between it and --at are abandoned too. A higher --index keeps those that the backup has.',
  ]
}
