import type { FastifyReply } from 'fastify'
import { CratonError } from '../../core/errors.js'
import { parseHead } from '../../core/record.js'
import type { AsOf } from '../../sql/client-statement.js'
import { syntaxError } from '../../sql/client-statement.js'
import {
  errorFrame,
  fieldOf,
  resultBytesMax,
  sqlError,
  tooLarge,
  typeOf,
  warningFrame,
} from '../../sql/frames.js'
import type { TableWarning } from '../../sql/messages.js'
import { readBinding, readTypes, writeTypes } from '../../sql/parameters.js'
import type { Emit, Read } from '../../sql/reading.js'
import { aheadOf } from '../../sql/reading.js'
import { isName, tokenize } from '../../sql/tokens.js'
import type { EventLog } from '../../store/event-log.js'
import type { Services } from '../services.js'
import type { ReadLimits, SqlConnection, Use } from './backend.js'

/** The parameters of a statement, as the protocol carries them. */
export type Arguments = Pick<Read, 'types' | 'values'>

export interface ReadOptions extends Omit<ReadLimits, 'runMsMax'> {
  /** Whether the statement must see every acknowledged event. */
  readonly isCurrent: boolean
  /** The session's own limit. */
  readonly timeoutMs: number
}

interface Reader {
  readonly tenant: number
  readonly connection: SqlConnection
  /** The position up to which the tables must show the log. */
  readonly position: () => Promise<number>
}

const undefinedObjects = ['42P01', '42703', '42883', '42704']
const timePattern =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?))? ?(?:Z|UTC|([+-]\d\d):?(\d\d)?)?$/i
const [bigint, timestamp, timestamptz] = [20, 1114, 1184]
const integers = new Set([bigint, 21, 23])
const postgresEpochMs = Date.UTC(2000, 0, 1)

/** Runs one statement of a client, and adds the warnings about the tables that it names. */
export async function runRead(
  { config, databases, replica }: Services,
  { tenant, connection, position }: Reader,
  { read, options }: { readonly read: Read; readonly options: ReadOptions },
  emit: Emit,
): Promise<void> {
  const { isCurrent, timeoutMs, ...limits } = options
  const names = new Set(
    tokenize(`${read.before ?? ''}\n${read.sql}`)
      .filter(isName)
      .map(({ value }) => value),
  )
  const relations = options.isPinned ? null : [...names]
  let wanted: Promise<number> | undefined
  let general: readonly TableWarning[] = []
  const use: Use = async (work) => {
    wanted ??= isCurrent ? position() : Promise.resolve(-1)
    const [newest, asOf] = [await wanted, read.asOf ?? -1]
    if (asOf >= replica.log.size) throw aheadOf(asOf, replica.log.size - 1)
    return databases.use(tenant, { position: Math.max(newest, asOf), relations }, (database) => {
      general = database.warnings.filter((warning) => warning.relations === null)
      return work(database)
    })
  }
  const runMsMax = Math.min(config.projections.query_timeout, timeoutMs)
  const warnings = await connection.read(
    use,
    read,
    { ...limits, runMsMax, relations },
    (messages) =>
      emit(general.length === 0 ? messages : messages.map((each) => explained(each, general))),
  )
  const own = warnings.filter(
    (warning) => warning.relations?.some((name) => names.has(name)) ?? true,
  )
  if (own.length > 0) await emit(own.map(({ message }) => warningFrame(message)))
}

/** A table, column or function may be missing because its migration failed; the error then says so. */
function explained(message: Buffer, failures: readonly TableWarning[]): Buffer {
  const sqlstate = typeOf(message) === 'E' ? (fieldOf(message, 'C') ?? '') : ''
  if (!undefinedObjects.includes(sqlstate)) return message
  const sentences = [fieldOf(message, 'M'), ...failures.map((failure) => failure.message)]
  return errorFrame(sqlError(sqlstate, sentences.join('; ')))
}

/** Counts and traces work as one query. */
export async function measured<Value>(
  { metrics, tracer }: Services,
  reply: FastifyReply | undefined,
  work: () => Promise<Value>,
): Promise<Value> {
  const end = metrics.querySeconds.startTimer()
  const span = tracer.start('craton.query', reply)
  try {
    const value = await work()
    span?.end()
    return value
  } catch (error) {
    span?.end(error)
    throw error
  } finally {
    end()
  }
}

/** The whole answer to a statement. @throws limit_exceeded for one that is too large to be held. */
export async function collect(run: (emit: Emit) => Promise<void>): Promise<Buffer[]> {
  const parts: (readonly Buffer[])[] = []
  let bytes = 0
  await run((messages) => {
    for (const { length } of messages) bytes += length
    if (bytes > resultBytesMax) parts.length = 0
    else parts.push(messages)
  })
  if (bytes > resultBytesMax) throw tooLarge()
  return parts.flat()
}

/** Resolves an `AS OF` clause. Its parameter does not occur in the SQL that PostgreSQL gets, so it is given a type here. */
export function withArguments(
  asOf: AsOf | null,
  bound: Arguments,
  positionOf: (unit: AsOf['unit'], value: string) => number,
): Arguments & Pick<Read, 'asOf'> {
  if (asOf === null) return { ...bound, asOf }
  const { unit, value } = asOf
  if (value.kind === 'number' || value.kind === 'string')
    return { ...bound, asOf: positionOf(unit, value.value) }
  if (value.kind !== 'parameter') throw syntaxError(value)
  const index = Number(value.value.slice(1)) - 1
  const missing = sqlError('42P02', `there is no parameter ${value.value}`)
  if (bound.types === undefined || bound.values === undefined || index < 0 || index >= 0xffff)
    throw missing
  const given = readTypes(bound.types)
  const type = (given[index] ?? 0) || (unit === 'position' ? bigint : timestamptz)
  const length = Math.max(given.length, index + 1)
  const types = writeTypes(
    Array.from({ length }, (_, at) => (at === index ? type : (given[at] ?? 0))),
  )
  if (bound.values === null) return { ...bound, types, asOf: null }
  const { isBinary = false, bytes } = readBinding(bound.values).parameters[index] ?? {}
  if (bytes === undefined) throw missing
  if (bytes === null) throw sqlError('22004', `the parameter ${value.value} of AS OF is null`)
  return {
    ...bound,
    types,
    asOf: positionOf(unit, isBinary ? fromBinary(bytes, type) : bytes.toString()),
  }
}

/** The position that `AS OF POSITION` or `AS OF TIMESTAMP` names. */
export function positionIn(log: EventLog, unit: AsOf['unit'], value: string): number {
  if (unit === 'time') return lastAt(log, readTime(value))
  if (/^\d{1,15}$/.test(value)) return Number(value)
  throw sqlError('22023', `AS OF POSITION needs a whole number from 0 on, not "${value}"`)
}

function fromBinary(bytes: Buffer, type: number): string {
  if (bytes.length === 8 && (type === timestamp || type === timestamptz))
    return new Date(postgresEpochMs + Number(bytes.readBigInt64BE() / 1000n)).toJSON()
  if (!integers.has(type) || ![2, 4, 8].includes(bytes.length)) return bytes.toString()
  return String(bytes.length === 8 ? bytes.readBigInt64BE() : bytes.readIntBE(0, bytes.length))
}

/** A time without a zone is UTC, whatever the zone of the session or the machine. */
function readTime(time: string): string {
  const [, day = '', clock = '00:00', hours = '+00', minutes = '00'] = timePattern.exec(time) ?? []
  const date = new Date(`${day}T${clock}${hours}:${minutes}`)
  // Date takes 30 February for 2 March.
  if (!Number.isNaN(date.getTime()) && new Date(day).toISOString().startsWith(day))
    return date.toISOString()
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
