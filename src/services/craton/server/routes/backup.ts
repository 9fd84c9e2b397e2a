import { Readable } from 'node:stream'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { filterEntries, formatEntries } from '../../backup/entries.js'
import type { StateQuery } from '../../backup/state-parts.js'
import { isBackedUp, readPart, stateParts } from '../../backup/state-parts.js'
import { CratonError } from '../../core/errors.js'
import { Recent } from '../../core/recent.js'
import { parseHead } from '../../core/record.js'
import type { Entry } from '../../core/state.js'
import { dayOf, keys } from '../../core/state.js'
import type { RawRecord } from '../../store/segments.js'
import { openRecord, readRecords } from '../events/records.js'
import { idHash } from '../events/writer.js'
import type { Services } from '../services.js'
import { readBackupReport } from '../telemetry/backup-reports.js'
import { readNumber } from './parameters.js'
import { readBody } from './request-body.js'

const positionsAtOnce = 1000
const streamsRemembered = 100_000
const relayMs = 2000
/** Finding an entry through its record costs about as much as passing so many in the state. */
const lookupCost = 10

type Parameters = Partial<Record<keyof StateQuery, string>>

/** What `craton-backup` asks of a running node. */
export function backupRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  return async (app) => {
    app.get<{ Querystring: Parameters }>(
      '/v1/backup/state',
      { config: { isAudited: true } },
      async ({ query }, reply) => {
        const wanted = readQuery(query)
        await services.replica.log.flush()
        const lines = formatEntries(readEntries(services, wanted))
        return reply.type('application/x-ndjson').send(Readable.from(lines, { objectMode: false }))
      },
    )
    app.post('/v1/backup/reports', { config: { access: 'operate' } }, (request) =>
      takeReport(services, request),
    )
    await Promise.resolve()
  }
}

function readQuery(given: Parameters): Partial<StateQuery> {
  const [from, since] = (['from', 'since'] as const).map((name) =>
    given[name] === undefined ? undefined : readNumber(name, given[name], 0),
  )
  if (given.part === undefined && since === undefined) return { from }
  const part = stateParts.find((name) => name === given.part)
  if (part !== undefined) return { part, from, since }
  throw new CratonError('invalid_request', `part must be one of ${stateParts.join(', ')}`)
}

async function* readEntries(
  services: Services,
  { part, from, since }: Partial<StateQuery>,
): AsyncGenerator<Entry[]> {
  const { log } = services.replica
  log.requireReadable()
  if (part === undefined) {
    yield* filterEntries(log.state.batches(), ([key]) => isBackedUp(key, from ?? Infinity))
    return
  }
  const end = Math.min(from ?? Infinity, log.size)
  if (part !== 'summary' && since !== undefined && (end - since) * lookupCost < log.size) {
    try {
      yield* entriesOfRecords(services, part, positionsBetween(since, end))
      return
    } catch {
      // A backup must not depend on the key service. The pass below needs no key, and may repeat entries.
      log.requireReadable()
    }
  }
  yield* readPart(log.state, { part, from, since })
  log.requireReadable()
}

/** Looks up the stream keys or the ids of some records, so that the cost follows their number. */
async function* entriesOfRecords(
  services: Services,
  part: 'keys' | 'ids',
  positions: Iterable<number[]>,
): AsyncGenerator<Entry[]> {
  const { log } = services.replica
  const sent = new Recent<string, true>(streamsRemembered)
  for await (const records of readRecords(log, positions)) {
    const entries: Entry[] = []
    for (const record of records) {
      const key = part === 'ids' ? await idKeyOf(services, record) : streamKeyOf(record)
      if (key === null || sent.get(key) === true) continue
      if (part === 'keys') sent.set(key, true)
      const value = log.state.get(key)
      if (value !== undefined) entries.push([key, value])
    }
    log.requireReadable()
    yield entries
  }
}

function streamKeyOf({ head }: RawRecord): string {
  const { tenant, stream } = parseHead(head)
  return keys.streamKeys(tenant, stream)
}

/** @returns null for an erased event, whose repetition is refused anyway. */
async function idKeyOf(
  { replica: { log }, tenants }: Services,
  record: RawRecord,
): Promise<string | null> {
  const { tenant, time } = parseHead(record.head)
  if (!tenants.has(tenant)) return null
  const opened = openRecord(log.state, record, tenant, await tenants.keys(tenant))
  return opened && keys.event(dayOf(time), tenant, idHash(opened.event))
}

function* positionsBetween(start: number, end: number): Generator<number[]> {
  for (let first = start; first < end; first += positionsAtOnce)
    yield Array.from({ length: Math.min(positionsAtOnce, end - first) }, (_, step) => first + step)
}

/** A backup of one node covers the cluster, so the others hear of it too. One that is down gets the next report. */
async function takeReport(
  { backups, gate, members, peers }: Services,
  request: FastifyRequest,
): Promise<object> {
  const report = readBackupReport(readBody(request))
  backups.add(report)
  if (gate.callerOf(request.raw.socket, request.headers).isNode === true) return {}
  const call = { method: 'POST', body: JSON.stringify(report), timeoutMs: relayMs }
  await Promise.allSettled(
    members.others.map(async (member) =>
      (await peers.call(member, '/v1/backup/reports', call)).text(),
    ),
  )
  return {}
}
