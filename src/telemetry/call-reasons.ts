import type { CallFacts, Facts } from './facts.js'
import { row } from './reason-row.js'

const streakMin = 3
/** Of the node's time. The lower share counts only while writes to the partition are slow or refused. */
const shareMin = { always: 0.5, whileSlow: 0.2 }

/** The clause that names a statement at the end of a sentence. */
export const slowestStatementClause = (statement: string | null | undefined): string =>
  typeof statement === 'string' ? `; its slowest statement is: ${statement}` : ''

const withSubject = (evidence: CallFacts): { subject: string; evidence: CallFacts } => ({
  subject: evidence.partition,
  evidence,
})

function busiestCalls({ calls = [], slowWrites, refusedWrites }: Facts): CallFacts[] {
  const suffering = new Set([...slowWrites, ...refusedWrites].map(({ partition }) => partition))
  return calls.filter(
    ({ partition, kind, recentShare }) =>
      ['command', 'query', 'timer'].includes(kind) &&
      recentShare >= (suffering.has(partition) ? shareMin.whileSlow : shareMin.always),
  )
}

/** The rows of the table in reasons.ts that come from the table of calls. */
export const callReasons = {
  'call-failing': row<CallFacts>({
    rank: ({ fault }) => ((fault?.streak ?? 0) >= streakMin ? 'degraded' : 'note'),
    meaning:
      'A command, query or timer had a SQL error other than a constraint violation within the last minute, or was interrupted. It is a note unless three calls in a row failed.',
    check: null,
    errors: [],
    find: ({ calls = [] }) => calls.filter(({ fault }) => fault !== null).map(withSubject),
    sentence: ({ kind, name, partition, errorCount, count, fault }, node) =>
      `The ${kind} ${name} of partition ${partition} has failed in ${errorCount} of ${count} calls on ${node}, most recently with: ${fault?.message}`,
    help: 'Deploy code that matches the schema, or correct the statement. `clustor sql run PARTITION "SELECT sql FROM sqlite_schema"` shows the schema.',
  }),
  'call-expensive': row<CallFacts>({
    rank: 'degraded',
    meaning:
      "One command, query or timer took half of a node's time in the last 10 to 20 s, or a fifth while writes to its partition were slow or refused.",
    check: null,
    errors: [],
    find: (facts) => busiestCalls(facts).map(withSubject),
    sentence: ({ kind, name, partition, recentShare, totalMs, count, slowestStatement }, node) =>
      `The ${kind} ${name} of partition ${partition} takes ${Math.round(100 * recentShare)} % of the time of ${node}, at ${(totalMs / count).toFixed(1)} ms a call${slowestStatementClause(slowestStatement)}`,
    help: 'Call it less often, or make it cheaper; a foreign key needs an index on the referring column. `clustor sql run PARTITION "EXPLAIN QUERY PLAN STATEMENT"` shows whether a statement scans a table.',
  }),
} as const
