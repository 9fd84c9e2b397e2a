import type { FastifyInstance } from 'fastify'
import { CratonError } from '../../core/errors.js'
import type { Services } from '../services.js'
import { eventually, tenantOf } from './parameters.js'
import { readBody } from './request-body.js'
import type { ReadQuery, TenantParameters } from './parameters.js'
import type { Migration, Parking, Projection } from '../../sql/messages.js'
import { migrationStream, parkingType } from '../../sql/messages.js'
import { linksOf, projectionsGate, requireGate } from '../cluster/gates.js'
import { formatResult, queryAsJson } from '../tables/json-query.js'

/** A migration may copy tables, and its rules see every event. */
const migrationMs = 600_000

/** SELECT over the events and projections of a tenant, and the migrations that make projections. */
export function sqlRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { databases } = services
  return async (app) => {
    app.post<{ Params: TenantParameters; Querystring: ReadQuery }>(
      '/v1/tenants/:tenant/sql',
      { config: { access: 'read' } },
      async (request, reply) => {
        const tenant = tenantOf(services, request.params)
        const { sql, params = [], consistency } = readBody(request)
        if (typeof sql !== 'string' || !Array.isArray(params)) {
          throw new CratonError(
            'invalid_request',
            'the body must have sql, a text, and may have params, a list',
          )
        }
        const asked = typeof consistency === 'string' ? { consistency } : request.query
        const position = await eventually(services, asked)
        const result = await queryAsJson(
          services,
          tenant,
          { sql, params },
          { position, reply, isAbandoned: () => request.socket.destroyed },
        )
        return reply.type('application/json').send(formatResult(result))
      },
    )
    app.post<{ Params: TenantParameters }>(
      '/v1/tenants/:tenant/migrations',
      { config: { leader: true } },
      async (request) => {
        const tenant = tenantOf(services, request.params)
        const { name, sql } = readBody(request)
        if (typeof name !== 'string' || name === '' || typeof sql !== 'string') {
          throw new CratonError('invalid_request', 'the body must have name and sql')
        }
        const isGateOpen = services.replica.usesGate(projectionsGate)
        return migrate(services, tenant, {
          name,
          sql,
          ...(isGateOpen ? { sequences: 'position' } : {}),
          ...linksOf(services.replica),
        })
      },
    )
    app.get<{ Params: TenantParameters; Querystring: ReadQuery }>(
      '/v1/tenants/:tenant/schema',
      { config: { access: 'read' } },
      async ({ params, query }) => {
        const position = await eventually(services, query)
        return databases.ask(tenantOf(services, params), { kind: 'schema' }, { position })
      },
    )
    await Promise.resolve()
  }
}

/** The tables that rules make of events. */
export function projectionRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { databases } = services
  return async (app) => {
    app.get<{ Params: TenantParameters; Querystring: ReadQuery }>(
      '/v1/tenants/:tenant/projections',
      { config: { access: 'read' } },
      async ({ params }) => {
        const projections = await databases.ask(tenantOf(services, params), { kind: 'projections' })
        return { projections, tip: String(services.replica.log.size - 1) }
      },
    )
    app.post<{ Params: TenantParameters & { name: string } }>(
      '/v1/tenants/:tenant/projections/:name',
      async ({ params }) => {
        const [name = '', action] = params.name.split(':')
        if (action !== 'rebuild') throw new CratonError('not_found', 'there is NAME:rebuild only')
        return rebuild(services, tenantOf(services, params), name)
      },
    )
    app.post<{ Params: TenantParameters }>(
      '/v1/tenants/:tenant/parked-events',
      { config: { leader: true } },
      (request) =>
        park(services, tenantOf(services, request.params), readParking(readBody(request))),
    )
    await Promise.resolve()
  }
}

async function migrate(services: Services, tenant: number, migration: Migration): Promise<object> {
  const { databases, writer } = services
  const { name } = migration
  const limits = { waitMsMax: migrationMs, runMsMax: migrationMs, isWhole: true }
  const before = { ...limits, position: await eventually(services, {}) }
  const { known, warnings } = await databases.ask(tenant, { kind: 'check', ...migration }, before)
  if (known) return { name, applied: false }
  const { position } = await writer.writeSystem(
    tenant,
    migrationStream,
    'craton.migration',
    migration,
  )
  const after = { ...limits, position: Number(position) }
  const { migrations } = await databases.ask(tenant, { kind: 'schema' }, after)
  const noted = migrations.find((other) => other.position === position)
  // The same migration came first from somebody else.
  if (noted === undefined) return { name, applied: false }
  if (noted.error !== null) throw new CratonError('sql_failed', noted.error, { position })
  const projections = await databases.ask(tenant, { kind: 'projections' }, after)
  const failed = projections.filter(({ state }) => state === 'failed')
  return {
    position,
    name,
    applied: true,
    ...(failed.length > 0 ? { failed } : {}),
    ...(warnings.length > 0 ? { warnings } : {}),
  }
}

function readParking({ projection, position }: Record<string, unknown>): Parking {
  const digits =
    typeof position === 'string' || typeof position === 'number' ? String(position) : ''
  if (typeof projection === 'string' && /^\d{1,15}$/.test(digits))
    return { projection, position: Number(digits) }
  const message = 'the body must have projection, a name, and position, that of the event to park'
  throw new CratonError('invalid_request', message)
}

/** The caller names the event, so that a repeated request cannot park the next one. */
async function park(services: Services, tenant: number, parking: Parking): Promise<Projection> {
  const { databases, replica, writer } = services
  const find = async (position: number): Promise<Projection> => {
    const options = { position, waitMsMax: migrationMs, isWhole: true }
    const projections = await databases.ask(tenant, { kind: 'projections' }, options)
    const found = projections.find(({ name }) => name === parking.projection)
    if (found !== undefined) return found
    throw new CratonError('not_found', `tenant ${tenant} has no projection ${parking.projection}`)
  }
  const { name, state, position: reached } = await find(await eventually(services, {}))
  const failedAt = Number(reached) + 1
  if (state !== 'failed' || failedAt !== parking.position) {
    const message =
      state === 'failed'
        ? `${name} is stopped at position ${failedAt}, not ${parking.position}`
        : `${name} is not stopped`
    throw new CratonError(
      'invalid_request',
      `${message}; only the event that stops a projection can be parked`,
    )
  }
  requireGate(replica, projectionsGate, 'parking an event')
  const { position } = await writer.writeSystem(tenant, migrationStream, parkingType, {
    ...parking,
    ...linksOf(services.replica),
  })
  return find(Number(position))
}

async function rebuild(
  { databases, replica }: Services,
  tenant: number,
  name: string,
): Promise<Projection> {
  const options = { position: replica.log.size - 1, waitMsMax: migrationMs }
  const missing = new CratonError('not_found', `tenant ${tenant} has no projection ${name}`)
  // Tables that are too damaged to tell their names need the rebuild most.
  const schema = await databases.ask(tenant, { kind: 'schema' }, options).catch(() => null)
  if (schema?.tables.some((table) => table.name === name) === false) throw missing
  await databases.rebuild(tenant)
  const projections = await databases.ask(
    tenant,
    { kind: 'projections' },
    { ...options, isWhole: true },
  )
  const made = projections.find((projection) => projection.name === name)
  if (made === undefined) throw missing
  if (made.error === null) return made
  const message = `${name} was made again, and stopped after position ${made.position}: ${made.error}; replace its rule with a migration, or park the event`
  throw new CratonError('sql_failed', message)
}
