import { CratonError } from '../../core/errors.js'
import type { State, Tenant } from '../../core/state.js'
import { isTenantErased, keys as stateKeys, readTenant, readTenantIds } from '../../core/state.js'
import type { MasterKey } from '../../keys/master-key.js'
import { TenantKeys } from '../../keys/tenant-keys.js'
import type { EventLog } from '../../store/event-log.js'

type Log = Pick<EventLog, 'state' | 'requireInstalled'>

/** Records a tenant's creation, and in tenant 1 also the erasure of others. */
export const tenantStream = '$tenants'

export const tenantErased = (id: number): CratonError =>
  new CratonError('erased', `tenant ${id} was erased, and its id cannot be used again`, {
    sqlstate: '3D000',
  })

/** The tenants of the cluster, with their keys once they are needed. */
export class Tenants {
  readonly #log: Log
  readonly #state: State
  readonly #master: MasterKey
  /** By what they were asked for. A tenant's id and name never change. */
  readonly #found = new Map<string, Tenant>()
  readonly #keys = new Map<number, Promise<TenantKeys>>()

  constructor(log: Log, master: MasterKey) {
    this.#log = log
    this.#state = log.state
    this.#master = master
  }

  has(id: number): boolean {
    return this.#state.get(stateKeys.tenant(id)) !== undefined
  }

  /** Drops the keys of erased tenants from memory. */
  forgetErased(): void {
    this.#found.clear()
    for (const id of this.#keys.keys()) if (!this.has(id)) this.#keys.delete(id)
  }

  list(): Tenant[] {
    return readTenantIds(this.#state).map((id) => this.get(id))
  }

  /** @throws not_found, erased, unavailable. */
  get(id: number): Tenant {
    const tenant = readTenant(this.#state, id)
    if (tenant === null) {
      this.#log.requireInstalled()
      if (isTenantErased(this.#state, id)) throw tenantErased(id)
      throw new CratonError(
        'not_found',
        `there is no tenant ${id}; craton-admin tenant create --id ${id} --name NAME makes it`,
      )
    }
    return tenant
  }

  /** By number or name, as a client of PostgreSQL names a database. @throws not_found, erased, unavailable. */
  find(name: string): Tenant {
    const found = this.lookUp(name)
    if (found !== undefined) return found
    this.#log.requireInstalled()
    if (isTenantErased(this.#state, Number(name))) throw tenantErased(Number(name))
    const known = this.list()
      .slice(0, 10)
      .map((tenant) => `${tenant.name} (${tenant.id})`)
    const message = `there is no tenant ${name}; name one such as ${known.join(', ')}, or make it with craton-admin tenant create`
    throw new CratonError('not_found', message, { sqlstate: '3D000' })
  }

  lookUp(name: string): Tenant | undefined {
    const known = this.#found.get(name)
    if (known !== undefined && this.has(known.id)) return known
    const found = this.list().find((tenant) => tenant.name === name || String(tenant.id) === name)
    if (found !== undefined) this.#found.set(name, found)
    return found
  }

  keys(id: number): Promise<TenantKeys> {
    const known = this.#keys.get(id)
    if (known !== undefined && this.has(id)) return known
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
