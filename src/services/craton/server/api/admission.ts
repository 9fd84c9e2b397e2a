import { CratonError } from '../../core/errors.js'
import { refuseForeignTenant } from '../config/directory.js'
import type { Services } from '../services.js'
import type { Caller, RouteAccess } from './callers.js'

/** Lets a caller at a tenant, which it names by number or name. Only who may see a tenant learns whether it is there.
 *  @param call names a refusal in the audit log.
 *  @returns its number. @throws unauthenticated, forbidden, wrong_region, not_found, unavailable. */
export function admitToTenant(
  services: Services,
  caller: Caller,
  needed: RouteAccess,
  name: string,
  call = 'a PostgreSQL connection',
): number {
  const { config, tenants, gate, replica } = services
  gate.authorize(caller, needed, call)
  refuseForeignTenant(config, name)
  replica.log.requireInstalled({ outcome: 'not-applied' })
  if (!mayUseTenant(services, caller, name)) {
    throw gate.refuse(caller, needed, call, `${caller.name} has nothing to do with tenant ${name}`)
  }
  const tenant = tenants.find(name)
  refuseForeignTenant(config, String(tenant.id))
  refuseForeignTenant(config, tenant.name)
  return tenant.id
}

function mayUseTenant({ tenants }: Services, { key, tenant }: Caller, name: string): boolean {
  const id = tenants.lookUp(name)?.id ?? Number(name)
  if (tenant !== undefined) return tenant === name || tenants.lookUp(tenant)?.id === id
  return key?.tenants?.includes(id) ?? true
}

/** Lets a caller at what all tenants share, such as their keys. @throws unauthenticated, forbidden. */
export function admitToCluster(
  { gate }: Services,
  caller: Caller,
  needed: RouteAccess,
  call: string,
): void {
  gate.authorize(caller, needed, call)
  const { name, tenant, key } = caller
  if (tenant !== undefined) {
    const message = `${name} is limited to tenant ${tenant}; this needs a certificate that was issued without --tenant`
    throw gate.refuse(caller, needed, call, message)
  }
  const tenants = key?.tenants ?? null
  if (tenants === null) return
  const message = `${name} is limited to tenants ${tenants.join(', ')}; this needs a key that was made without --tenants`
  throw gate.refuse(caller, needed, call, message)
}

/** Clusters may share a CA but not their keys, so legacy access rules do not extend to the master key. @throws forbidden. */
export function refuseForeignCaller({ name, isForeign }: Caller): void {
  if (isForeign !== true) return
  const message = `${name} is admitted only by the legacy access rules; the master key needs an admin certificate of this cluster, an API key or the node's admin.sock`
  throw new CratonError('forbidden', message)
}
