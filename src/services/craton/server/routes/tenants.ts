import { randomBytes } from 'node:crypto'
import type { FastifyInstance } from 'fastify'
import { CratonError } from '../../core/errors.js'
import { refuseForeignTenant, residenceOf } from '../config/directory.js'
import { rewrapKeys } from '../events/rewrap.js'
import type { Services } from '../services.js'
import { readBody } from './request-body.js'

/** Tenants: who has streams, keys and tables of their own. */
export function tenantRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { erasures, tenants, writer } = services
  return async (app) => {
    app.get('/v1/tenants', () => {
      services.replica.log.requireInstalled()
      return { tenants: tenants.list().map(({ id, name }) => ({ id, name })) }
    })
    app.post('/v1/tenants', { config: { leader: true } }, async (request, reply) => {
      const { id, name } = readBody(request)
      if (
        !Number.isSafeInteger(id) ||
        Number(id) < 1 ||
        typeof name !== 'string' ||
        /^\d*$/.test(name)
      ) {
        throw new CratonError(
          'invalid_request',
          'the body must have id, a positive integer, and name, a string that is not a number',
        )
      }
      for (const tenant of [String(id), name]) refuseForeignTenant(services.config, tenant)
      if (tenants.list().some((tenant) => tenant.name === name)) {
        throw new CratonError('already_exists', `there is a tenant ${name} already`)
      }
      const { position } = await writer.createTenant(Number(id), name, randomBytes(32))
      return reply.status(201).send({ id, name, position })
    })
    app.delete<{ Params: { tenant: string } }>(
      '/v1/tenants/:tenant',
      { config: { leader: true, isClusterWide: true } },
      async ({ params: { tenant } }, reply) => {
        refuseForeignTenant(services.config, tenant)
        await services.replica.barrier()
        const id = /^\d{1,15}$/.test(tenant) ? Number(tenant) : tenants.find(tenant).id
        return reply.status(202).send({ job: await erasures.eraseTenant(id) })
      },
    )
    app.post('/v1/keys/rewrap', { config: { leader: true } }, () => rewrapKeys(services))
    app.get<{ Params: { tenant: string } }>(
      '/v1/directory/tenants/:tenant',
      { config: { access: 'public' } },
      ({ params }) => residenceOf(services.config, params.tenant),
    )
    await Promise.resolve()
  }
}
