import { CratonError } from '../../core/errors.js'
import { refuseForeignTenant } from '../config/directory.js'
import type { Services } from '../services.js'
import type { Access, Caller } from './gate.js'
import { admit } from './gate.js'

/** Lets a caller at a tenant, which it names by number or name. Only who may see a tenant learns whether it is there.
 *  @returns its number. @throws unauthenticated, forbidden, wrong_region, not_found. */
export function admitToTenant(
  { config, tenants }: Services,
  caller: Caller,
  needed: Access,
  name: string,
): number {
  admit(caller, needed)
  refuseForeignTenant(config, name)
  if (caller.tenants?.includes(tenants.lookUp(name)?.id ?? 0) === false) {
    throw new CratonError('forbidden', `${caller.name} has nothing to do with tenant ${name}`)
  }
  const tenant = tenants.find(name)
  refuseForeignTenant(config, String(tenant.id))
  refuseForeignTenant(config, tenant.name)
  return tenant.id
}

/** Lets a caller at what all tenants share, such as their keys. @throws unauthenticated, forbidden. */
export function admitToCluster(caller: Caller, needed: Access): void {
  admit(caller, needed)
  if (caller.tenants === null) return
  const message = `${caller.name} is limited to tenants ${caller.tenants.join(', ')}; this needs a key that was made without --tenants`
  throw new CratonError('forbidden', message)
}
