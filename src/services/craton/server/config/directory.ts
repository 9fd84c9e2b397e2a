import { CratonError } from '../../core/errors.js'
import type { Config } from './config.js'

/** Where a tenant lives. */
export interface Residence {
  readonly tenant: string
  /** '' when it is pinned to none. */
  readonly region: string
  /** Addresses of that region's cluster. */
  readonly endpoints: readonly string[]
  readonly here: boolean
}

/** Looks a tenant up in `[directory]`. One that is not in it lives here. */
export function residenceOf({ directory }: Config, tenant: string): Residence {
  const region = directory.tenants[tenant]
  if (typeof region !== 'string') {
    return { tenant, region: directory.region, endpoints: [], here: true }
  }
  const addresses = directory.regions[region]
  const endpoints = Array.isArray(addresses) ? addresses.map(String) : []
  return { tenant, region, endpoints, here: region === directory.region }
}

/** @throws wrong_region with the addresses to ask instead. */
export function refuseForeignTenant(config: Config, tenant: string): void {
  const { region, endpoints, here } = residenceOf(config, tenant)
  if (here) return
  const message = `tenant ${tenant} lives in ${region}, and its events never leave that region; ask ${endpoints.join(' or ')}`
  throw new CratonError('wrong_region', message, { region, endpoints })
}
