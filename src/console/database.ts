/** The sections of a partition's page that show its calls and its database. */
import type { CallFacts, DatabaseFacts, NodeFacts, WaitFacts } from './facts.js'
import type { SectionFacts } from './page-facts.js'
import { bytes, count, milliseconds } from './words.js'

/** Adds up the calls of all nodes. @returns null for a partition that reports none. */
export function callSection(partition: string, nodes: readonly NodeFacts[]): SectionFacts | null {
  const reported = nodes.flatMap(
    ({ partitions }) => partitions.find((each) => each.partition === partition)?.calls ?? [],
  )
  if (reported.length === 0) return null
  const sums = new Map<string, CallFacts>()
  for (const call of reported) {
    const label = call.kind === 'statement' ? call.name : `${call.kind} ${call.name}`
    sums.set(label, sumOf(call, sums.get(label)))
  }
  const rows = [...sums]
    .sort(([, a], [, b]) => b.totalMs - a.totalMs)
    .map(([label, call]) => ({
      cells: [
        { text: label, wraps: true, ...detailOf(call) },
        count(call.count),
        count(call.errorCount),
        count(call.totalMs),
        milliseconds(call.totalMs / call.count),
        milliseconds(call.longestMs),
      ],
    }))
  const figures = ['#calls', '#errors', '#total, ms', '#mean, ms', '#longest, ms']
  return {
    title: 'Calls',
    aside: 'on all nodes, since each started',
    table: { head: ['call or statement', ...figures], rows },
  }
}

function detailOf({ fault, violation, slowestStatement }: CallFacts): {
  readonly detail?: { readonly text: string; readonly isWrong?: boolean }
} {
  if (fault !== null) return { detail: { text: fault, isWrong: true } }
  if (violation !== undefined) return { detail: { text: `last error: ${violation}` } }
  return slowestStatement === null ? {} : { detail: { text: `slowest: ${slowestStatement}` } }
}

export function waitSection(waits: readonly WaitFacts[]): SectionFacts {
  const title = 'Write queue'
  if (waits.length === 0) return { title, note: 'No write has waited lately.' }
  const rows = waits.map(({ name, share, waitMs }) => ({
    cells: [{ text: name, wraps: true }, count(100 * share), count(waitMs)],
  }))
  return {
    title,
    aside: 'what writes waited for in the last 5 to 10 s',
    table: { head: ['held by', '#share, %', '#all waits, ms'], rows },
  }
}

export function databaseSections(database: DatabaseFacts): SectionFacts[] {
  const { tables, tableCount, migrations, migrationCount } = database
  const firstNumber = migrationCount - migrations.length + 1
  return [
    {
      title: 'Database',
      facts: [
        ['files', bytes(database.bytes)],
        ['pending timers', count(database.timerCount)],
      ],
    },
    {
      title: 'Tables',
      ...(tableCount > tables.length && { aside: `${tables.length} of ${count(tableCount)}` }),
      table: {
        head: ['table', '#columns', '#indexes'],
        rows: tables.map(({ name, columns, indexes }) => ({
          cells: [name, count(columns), count(indexes)],
        })),
      },
    },
    {
      title: 'Migrations',
      aside: 'newest first',
      ...(migrationCount === 0 && { note: 'None yet.' }),
      facts: migrations.map((name, at) => [String(firstNumber + at), name] as const).toReversed(),
    },
  ]
}

function sumOf(call: CallFacts, other: CallFacts | undefined): CallFacts {
  if (other === undefined) return call
  return {
    ...(call.longestMs > other.longestMs ? call : other),
    count: call.count + other.count,
    errorCount: call.errorCount + other.errorCount,
    totalMs: call.totalMs + other.totalMs,
    fault: call.fault ?? other.fault,
    violation: call.violation ?? other.violation,
  }
}
