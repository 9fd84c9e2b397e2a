import type { PGlite } from '@electric-sql/pglite'
import { CratonError } from '../core/errors.js'
import type { Engine } from './database.js'
import { selectValue } from './database.js'
import { openEra, qualifyWith, refuseForeignViews, refuseUnreached } from './eras.js'
import { resultBytesMax, snapshotLost, splitFrames, tooLarge } from './frames.js'
import type { RequestOf } from './messages.js'
import { migrationStream } from './messages.js'
import { forCurrentCatalog } from './older-clients.js'
import type { Exchange, Read } from './reading.js'
import { runRead, settingsSql } from './reading.js'

/** Answers a client's statement in PGlite's one session, as a role that can only read. A transaction that is pinned to a position cannot
 *  stay open there, so it reads the history once later events have come. */
export async function answerRead(
  pglite: PGlite,
  engine: Engine,
  { read: asked, pinned }: RequestOf<'read'>,
): Promise<Buffer> {
  const hasMoved = pinned !== null && (await hasMovedSince(engine, pinned))
  const asOf = asked.asOf ?? (hasMoved ? pinned : null)
  const era = asOf === null ? null : await openEra(engine, asOf)
  if (era !== null) (asked.asOf === null ? refuseForeignViews : refuseUnreached)(asked, era)
  const adapt = (sql: string): string => {
    const current = forCurrentCatalog(sql)
    return era === null ? current : qualifyWith(copyAsSelect(current), era)
  }
  const before = asked.before === undefined ? {} : { before: adapt(asked.before) }
  const read: Read = { ...asked, ...before, sql: adapt(asked.sql), asOf }
  const begin = `BEGIN READ ONLY; SET LOCAL ROLE reader; ${settingsSql(read, era?.schema ?? null)}`
  const answer: Buffer[] = []
  const { exchange, overflow } = exchangeOf(pglite)
  await runRead(exchange, read, { begin, commit: 'COMMIT', rollback: 'ROLLBACK' }, (messages) => {
    answer.push(Buffer.concat(messages))
  })
  if (overflow.bytes > 0) throw tooLarge()
  return Buffer.concat(answer)
}

/** @throws when a migration has come since, which may have rewritten the history. */
async function hasMovedSince(engine: Engine, position: number): Promise<boolean> {
  const later = `SELECT FROM events WHERE position > ${position}`
  const [hasMoved, hasMigrated] = await selectValue<[boolean, boolean]>(
    engine,
    `ARRAY[EXISTS (${later}), EXISTS (${later} AND stream = '${migrationStream}')]`,
  )
  if (hasMigrated) throw snapshotLost()
  return hasMoved
}

function exchangeOf(pglite: PGlite): { exchange: Exchange; overflow: { bytes: number } } {
  const overflow = { bytes: 0 }
  const exchange: Exchange = async (messages, emit) => {
    const chunks: Buffer[] = []
    let bytes = 0
    await pglite.execProtocolRawStream(messages, {
      onRawData: (data) => {
        bytes += data.length
        if (bytes > resultBytesMax) overflow.bytes = bytes
        else chunks.push(Buffer.from(data))
      },
    })
    if (bytes === 0) throw new CratonError('internal', 'PostgreSQL gave no answer')
    if (overflow.bytes === 0) await emit(splitFrames(Buffer.concat(chunks)))
  }
  return { exchange, overflow }
}

const identifier = String.raw`(?:"(?:[^"]|"")*"|[^\s"().]+)`
const copyOfTable = new RegExp(
  String.raw`^COPY\s+(${identifier}(?:\.${identifier})?)\s*(?:\(((?:"[^"]*"|[^")])*)\))?\s*TO\b`,
  'i',
)

/** The tables of an era are views, which COPY reads only through a query. */
const copyAsSelect = (sql: string): string =>
  sql.replace(
    copyOfTable,
    (_, table: string, columns: string | undefined) =>
      `COPY (SELECT ${columns ?? '*'} FROM ${table}) TO`,
  )
