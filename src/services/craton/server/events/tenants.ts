import { CratonError } from '../../core/errors.js'
import type { State, Tenant } from '../../core/state.js'
import { readTenant, readTenantIds } from '../../core/state.js'
import type { MasterKey } from '../../keys/master-key.js'
import { TenantKeys } from '../../keys/tenant-keys.js'

/** The tenants of the cluster, with their keys once they are needed. */
export class Tenants {
  readonly #state: State
  readonly #master: MasterKey
  /** By what they were asked for. A tenant never changes. */
  readonly #found = new Map<string, Tenant>()
  readonly #keys = new Map<number, Promise<TenantKeys>>()

  constructor(state: State, master: MasterKey) {
    this.#state = state
    this.#master = master
  }

  list(): Tenant[] {
    return readTenantIds(this.#state).map((id) => this.get(id))
  }

  /** @throws not_found. */
  get(id: number): Tenant {
    const tenant = readTenant(this.#state, id)
    if (tenant === null) {
      throw new CratonError(
        'not_found',
        `there is no tenant ${id}; craton-admin tenant create --id ${id} --name NAME makes it`,
      )
    }
    return tenant
  }

  /** By number or name, as a client of PostgreSQL names a database. @throws not_found. */
  find(name: string): Tenant {
    const found = this.lookUp(name)
    if (found !== undefined) return found
    const known = this.list()
      .slice(0, 10)
      .map((tenant) => `${tenant.name} (${tenant.id})`)
    const message = `there is no tenant ${name}; name one such as ${known.join(', ')}, or make it with craton-admin tenant create`
    throw new CratonError('not_found', message, { sqlstate: '3D000' })
  }

  lookUp(name: string): Tenant | undefined {
    const found =
      this.#found.get(name) ??
      this.list().find((tenant) => tenant.name === name || String(tenant.id) === name)
    if (found !== undefined) this.#found.set(name, found)
    return found
  }

  keys(id: number): Promise<TenantKeys> {
    const known = this.#keys.get(id)
    if (known !== undefined) return known
    const keys = this.rawKey(id).then((key) => new TenantKeys(key))
    this.#keys.set(id, keys)
    keys.catch(() => this.#keys.delete(id))
    return keys
  }

  /** For the process that holds the tenant's tables. */
  async rawKey(id: number): Promise<Buffer> {
    return this.#master.unwrap(this.get(id).key)
  }
}
