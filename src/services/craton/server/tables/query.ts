import { CratonError } from '../../core/errors.js'
import { parseHead } from '../../core/record.js'
import type { Answers, Query, Request } from '../../sql/messages.js'
import type { EventLog } from '../../store/event-log.js'
import type { Services } from '../services.js'
import type { Limits } from './database.js'

interface QueryOptions extends Pick<Limits, 'signal' | 'isAbandoned'> {
  /** The tables must show the log up to here. */
  readonly position: number
  readonly traceparent?: unknown
}

const asOfPattern =
  /\sAS\s+OF\s+(?:POSITION\s+(\d{1,15})|(?:TIMESTAMP|SYSTEM\s+TIME)\s+'([^']+)')[\s;]*$/i
const timePattern =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?))? ?(?:Z|UTC|([+-]\d\d):?(\d\d)?)?$/i

/** Answers the SQL of a client, which may end in `AS OF POSITION n` or `AS OF TIMESTAMP 't'`. */
export async function runQuery<Asked extends Query>(
  { config, databases, metrics, replica, tracer }: Services,
  tenant: number,
  query: Asked,
  { position, traceparent, ...limits }: QueryOptions,
): Promise<Answers[Asked['kind']]> {
  const end = metrics.querySeconds.startTimer()
  const span = tracer.start('craton.query', traceparent)
  try {
    const { sql, asOf } = splitAsOf(query.sql, replica.log)
    const request: Request = { ...query, sql, asOf }
    const answer = await databases.ask(tenant, request, {
      position: Math.max(position, Math.min(asOf ?? -1, replica.log.size - 1)),
      runMsMax: config.projections.query_timeout,
      ...limits,
    })
    return answer as Answers[Asked['kind']]
  } finally {
    span?.end()
    end()
  }
}

function splitAsOf(sql: string, log: EventLog): { sql: string; asOf: number | null } {
  const match = asOfPattern.exec(sql)
  if (match === null || endsInComment(sql.slice(0, match.index + 1))) return { sql, asOf: null }
  const [, position, time = ''] = match
  const asOf = position === undefined ? lastAt(log, readTime(time)) : Number(position)
  return { sql: sql.slice(0, match.index), asOf }
}

const endsInComment = (sql: string): boolean =>
  sql
    .slice(sql.lastIndexOf('\n') + 1)
    .replace(/'[^']*'|"[^"]*"/g, '')
    .includes('--')

/** A time without a zone is UTC, as everywhere in these tables, whatever the zone of the machine. */
function readTime(time: string): string {
  const [, day = '', clock = '00:00', hours = '+00', minutes = '00'] = timePattern.exec(time) ?? []
  const date = new Date(`${day}T${clock}${hours}:${minutes}`)
  if (!Number.isNaN(date.getTime())) return date.toISOString()
  const message = `AS OF TIMESTAMP '${time}' names no time; write it like '2026-12-17 08:00:00+01'`
  throw new CratonError('sql_failed', message, { sqlstate: '22007' })
}

/** The last position written at a time or before, by halving: times never fall. */
function lastAt(log: EventLog, time: string): number {
  let low = 0
  let high = log.size
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const [record] = log.read(middle, 1)
    if (record !== undefined && parseHead(record.head).time <= time) low = middle + 1
    else high = middle
  }
  return low - 1
}
