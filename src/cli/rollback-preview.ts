import type { RollbackPreview } from '../control.js'

/** What a rollback keeps and abandons. */
export function describeRollback({ index, storedMs, abandonedCount }: RollbackPreview): string {
  const when = storedMs === null ? '' : ` (written by ${new Date(storedMs).toISOString()})`
  return `kept: entries up to ${index}${when}; abandoned: ${abandonedCount} later ${abandonedCount === 1 ? 'entry' : 'entries'}`
}
