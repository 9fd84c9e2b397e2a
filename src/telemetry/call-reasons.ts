import type { CallFacts, Facts, HolderFacts } from './facts.js'
import { row } from './reason-row.js'

const streakMin = 3
const harmfulHoldMs = 2_000
/** Of the node's time. The lower share counts only while writes to the partition are slow or refused. */
const shareMin = { always: 0.5, whileSlow: 0.2 }

/** The clause that names a statement at the end of a sentence. */
export const slowestStatementClause = (statement: string | null | undefined): string =>
  typeof statement === 'string' ? `; its slowest statement is: ${statement}` : ''

const withSubject = <Evidence extends { readonly partition: string }>(
  evidence: Evidence,
): { subject: string; evidence: Evidence } => ({
  subject: evidence.partition,
  evidence,
})

function busiestCalls({ calls = [], slowWrites, refusedWrites }: Facts): CallFacts[] {
  const suffering = new Set([...slowWrites, ...refusedWrites].map(({ partition }) => partition))
  return calls.filter(
    ({ partition, kind, recentShare }) =>
      ['command', 'query', 'timer', 'statement'].includes(kind) &&
      recentShare >= (suffering.has(partition) ? shareMin.whileSlow : shareMin.always),
  )
}

function holderSentence(holder: HolderFacts, node: string): string {
  const { partition, client, statement, lastWrite = null, heldMs, isOpen, expiredCount } = holder
  const held = `all writes to ${partition} waiting for ${(heldMs / 1_000).toFixed(1)} s`
  const others = expiredCount - (isOpen ? 0 : 1)
  return [
    `A transaction of ${client}, running on ${node}, ${isOpen ? `has kept ${held}` : `kept ${held}, and was rolled back at a time limit`}`,
    ...(others > 0 ? [`${others} more reached a time limit within the last minute`] : []),
    ...(lastWrite === null || lastWrite === statement ? [] : [`its last write is: ${lastWrite}`]),
    statement === null ? 'it sent no statement after BEGIN' : `its last statement is: ${statement}`,
  ].join('; ')
}

/** The node sees the errors that a mount's application gets, but not whether it expects them. A migrator provokes one once. */
const isFailing = ({ fault, errorCount }: CallFacts): boolean =>
  fault !== null && (fault.isOfMount !== true || errorCount >= streakMin)

const mountFaultRemedy =
  'The application may expect this error: some migrators provoke one to find out what the schema has. If the application works, nothing needs to be done, and `clustor why` stops reporting it after a minute. Otherwise look for this error in its log.'

/** The rows of the table in reasons.ts that come from the table of calls. */
export const callReasons = {
  'transaction-open': row<HolderFacts>({
    rank: ({ isOpen, heldMs, expiredCount }) =>
      expiredCount > 1 || (isOpen && (heldMs >= harmfulHoldMs || expiredCount > 0))
        ? 'degraded'
        : 'note',
    meaning:
      'An interactive transaction has held the write lock for 1 s, or reached a time limit within the last minute. It is a note until it has lasted 2 s, or a second one follows.',
    check: null,
    errors: [],
    find: ({ holders = [] }) => holders.map(withSubject),
    sentence: holderSentence,
    help: 'Make that client send COMMIT or ROLLBACK on every path, also after an error, and do slow work before BEGIN. A transaction that only reads should be begun as read-only (docs/guide/sql-libraries.md). `clustor why --since 1h` shows how often it happens.',
  }),
  'call-failing': row<CallFacts>({
    rank: ({ fault }) => ((fault?.streak ?? 0) >= streakMin ? 'degraded' : 'note'),
    meaning:
      "A call was interrupted within the last minute, or had a SQL error other than a constraint violation. It is a note unless three in a row failed. A mount's statement becomes a note after three failures, never a problem.",
    check: null,
    errors: [],
    find: ({ calls = [] }) => calls.filter(isFailing).map(withSubject),
    sentence: ({ kind, name, partition, errorCount, count, fault }, node) =>
      `The ${kind} ${name} of partition ${partition} has failed in ${errorCount} of ${count} calls on ${node}, most recently with: ${fault?.message}`,
    help: 'Deploy code that matches the schema, or correct the statement. `clustor sql run PARTITION "SELECT sql FROM sqlite_schema"` shows the schema.',
    helpOf: ({ fault }) => (fault?.isOfMount === true ? mountFaultRemedy : null),
  }),
  'call-expensive': row<CallFacts>({
    rank: 'degraded',
    meaning:
      "One command, query, timer or library statement took half of a node's time in the last 10 to 20 s, or a fifth while writes to its partition were slow or refused.",
    check: null,
    errors: [],
    find: (facts) => busiestCalls(facts).map(withSubject),
    sentence: ({ kind, name, partition, recentShare, totalMs, count, slowestStatement }, node) =>
      `The ${kind} ${name} of partition ${partition} takes ${Math.round(100 * recentShare)} % of the time of ${node}, at ${(totalMs / count).toFixed(1)} ms a call${slowestStatementClause(slowestStatement)}`,
    help: 'Call it less often, or make it cheaper; a foreign key needs an index on the referring column. `clustor sql run PARTITION "EXPLAIN QUERY PLAN STATEMENT"` shows whether a statement scans a table.',
  }),
} as const
