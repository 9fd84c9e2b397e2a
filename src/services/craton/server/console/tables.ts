/** The tables of a tenant in the console: how far each projection is, and a box for SQL. */
import { ClustorError } from 'clustor'
import type {
  ItemFacts,
  PageQuestion,
  Picture,
  QueryResult,
  SectionFacts,
  Track,
} from 'clustor/admin'
import { CratonError } from '../../core/errors.js'
import type { Projection } from '../../sql/messages.js'
import { eventually, tenantOf } from '../routes/parameters.js'
import type { Services } from '../services.js'
import type { Database } from '../tables/database.js'
import { queryAsJson } from '../tables/json-query.js'

const rowsMax = 100
const cellCharactersMax = 200
/** Listing projections counts their rows, which is too much work for every look. */
const listedForMs = 10_000
const example = `SELECT stream, count(*) AS events
  FROM events
 GROUP BY stream
 ORDER BY events DESC LIMIT 8`

const lists = new WeakMap<
  Database,
  { projections: readonly Projection[] | null; untilMs: number }
>()

/** Looking opens no database: that takes hundreds of megabytes, and may close another tenant's. */
export function tableSections({ databases, replica }: Services, tenant: number): SectionFacts[] {
  const database = databases.opened().find((each) => each.tenant === tenant && each.isOpen)
  const { size } = replica.log
  const query = {
    about: String(tenant),
    example,
    isCheap: database !== undefined && size < 100_000,
    lastPosition: size - 1,
  }
  return [
    { title: 'Projections', aside: 'by position in the log', ...projectionsOf(database, size) },
    { title: 'SQL', aside: 'PostgreSQL’s, read-only', query },
  ]
}

/** Answers the SQL box as the API would: linearizably, and as a role that can only read. */
export async function answerQuery(
  services: Services,
  question: PageQuestion,
): Promise<QueryResult> {
  try {
    return await resultOf(services, question)
  } catch (error) {
    if (!(error instanceof CratonError)) throw error
    const code = error.code === 'unavailable' ? 'ERR_TIMEOUT' : 'ERR_INVALID_ARGUMENT'
    throw new ClustorError(code, error.message, { cause: error })
  }
}

async function resultOf(
  services: Services,
  { about, text, position }: PageQuestion,
): Promise<QueryResult> {
  const tenant = tenantOf(services, { tenant: about })
  const sql =
    position === null ? text : `${text.trimEnd().replace(/;$/, '')}\nAS OF POSITION ${position}`
  const startMs = performance.now()
  const newest = { position: await eventually(services, {}) }
  const { names, rows } = await queryAsJson(services, tenant, { sql, params: [] }, newest)
  const took = `${(performance.now() - startMs).toFixed(1)} ms`
  const shown = rows.slice(0, rowsMax).map((row) => ({ cells: row.map(cellOf) }))
  const isNumber = (at: number): boolean =>
    shown.every(({ cells }) => /^(-?[\d.]+|NULL)$/.test(cells[at] ?? ''))
  const cut = rows.length > rowsMax ? `the first ${rowsMax} of ` : ''
  return {
    table: { head: names.map((name, at) => (isNumber(at) ? `#${name}` : name)), rows: shown },
    summary: `${cut}${rowCount(rows.length)} in ${took}`,
  }
}

function cellOf(json: string): string {
  if (json === 'null') return 'NULL'
  const text = json.startsWith('"') ? (JSON.parse(json) as string) : json
  return text.length > cellCharactersMax ? `${text.slice(0, cellCharactersMax)}…` : text
}

function projectionsOf(database: Database | undefined, size: number): Partial<SectionFacts> {
  if (database === undefined)
    return { note: 'This tenant’s tables are closed on this node. A query opens them.' }
  const projections = lastListOf(database) ?? []
  const failed = projections.filter(({ state }) => state === 'failed')
  return {
    picture: draw(projections, database.position + 1, size),
    items: failed.map((each) => failureOf(each, database.tenant)),
  }
}

/** The list is renewed in the background, so that the page does not wait behind a long query. */
function lastListOf(database: Database): readonly Projection[] | null {
  const { projections = null, untilMs = 0 } = lists.get(database) ?? {}
  if (Date.now() < untilMs) return projections
  lists.set(database, { projections, untilMs: Infinity })
  database.ask({ kind: 'projections' }).then(
    (found) => lists.set(database, { projections: found, untilMs: Date.now() + listedForMs }),
    () => lists.delete(database),
  )
  return projections
}

/** @param fed how many events of the log the database has seen. */
function draw(projections: readonly Projection[], fed: number, size: number): Picture {
  const track = (name: string, note: string, upTo: number): Track => ({
    name,
    note,
    marks: [
      { kind: 'ink', from: 0, to: upTo },
      { kind: 'pencil', from: upTo, to: size },
    ],
  })
  const tracks = projections.map(({ name, state, position, rows }) =>
    state === 'failed'
      ? track(name, `✕ stands at ${count(Number(position))}`, Math.max(0, Number(position)))
      : track(name, rowCount(rows), fed),
  )
  return {
    from: 0,
    to: Math.max(size, 1) * 1.04,
    ticks: [...new Set([0, Math.round(size / 2), size])].map((at) => ({ at, label: count(at) })),
    tracks: [
      track('events', fed < size ? `${count(size - fed)} behind` : 'up to date', fed),
      ...tracks,
    ],
    messages: [],
    line: { at: size, says: `signed: ${count(size)} events` },
  }
}

const failureOf = ({ name, error }: Projection, tenant: number): ItemFacts => ({
  says: `Projection ${name} has stopped: ${error ?? 'its rule failed'}`,
  command: `craton-admin migrate --tenant ${tenant} --migration-file FIX.sql`,
})

const rowCount = (rows: number): string => (rows === 1 ? '1 row' : `${count(rows)} rows`)

export const count = (value: number): string => value.toLocaleString('en-US')
