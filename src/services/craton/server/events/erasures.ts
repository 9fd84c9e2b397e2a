import { CratonError } from '../../core/errors.js'
import { parseHead } from '../../core/record.js'
import type { ErasedTenant } from '../../core/removals.js'
import { tenantMark } from '../../core/removals.js'
import {
  erasedMark,
  erasureKey,
  keys,
  lastErasureKey,
  readHead,
  tenantErasureKey,
} from '../../core/state.js'
import type { Erasure } from '../../sql/messages.js'
import { Turns } from '../../store/turns.js'
import { linksOf, recoveryGate, requireGate, tenantErasureGate } from '../cluster/gates.js'
import type { Replica } from '../cluster/replica.js'
import type { Config } from '../config/config.js'
import type { Reader } from './reader.js'
import { erasureStream, openRecord } from './records.js'
import type { Tenants } from './tenants.js'
import { tenantStream } from './tenants.js'
import type { Writer } from './writer.js'

export interface ErasuresParts {
  readonly config: Config
  readonly replica: Replica
  readonly tenants: Tenants
  readonly reader: Reader
  readonly writer: Writer
}

const tenantErasureType = 'craton.tenant-erasure'
const proposalsAtOnce = 100

/** Destroys the keys of streams, and records that in `$erasures`. Nobody can read their events again, and every proof stays valid. */
export class Erasures {
  readonly #parts: ErasuresParts
  readonly #repetitions = new Turns()

  constructor(parts: ErasuresParts) {
    this.#parts = parts
  }

  /** A stream's pseudonym. @throws not_found; invalid_request when it cannot be erased. */
  async findErasable(tenant: number, name: string): Promise<string> {
    const { replica, tenants } = this.#parts
    this.#requireEncryption()
    if (name.startsWith('$')) {
      const message = `${name} is a stream of craton itself, and cannot be erased`
      throw new CratonError('invalid_request', message)
    }
    const stream = (await tenants.keys(tenant)).streamId(name)
    if (readHead(replica.log.state, tenant, stream) !== null || this.#isMarked(tenant, stream))
      return stream
    throw new CratonError('not_found', `there is no stream ${name}`)
  }

  /** Erases a stream, on the leader. Calling it again finishes what a lost leader left undone.
   *  @param stopped the rules that were stopped before; the erasure parks no event for them.
   *  @returns the job: the position of the erasure. @throws as `findErasable`. */
  async erase(tenant: number, name: string, stopped: Erasure['stopped']): Promise<string> {
    const stream = await this.findErasable(tenant, name)
    const job = this.#isMarked(tenant, stream)
      ? ((await this.#readRecorded(tenant)).get(stream) ?? (await this.#record(tenant, stream, [])))
      : await this.#record(tenant, stream, stopped)
    await this.#forget()
    return job
  }

  /** Erases a tenant, on the leader. Calling it again finishes what a lost leader left undone.
   *  @returns the job. @throws not_found, invalid_request, unavailable. */
  async eraseTenant(id: number): Promise<string> {
    const { replica, tenants } = this.#parts
    this.#requireEncryption()
    if (id === 1) {
      const message =
        "tenant 1 holds the cluster's own events, and cannot be erased; erase its streams instead"
      throw new CratonError('invalid_request', message)
    }
    return this.#repetitions.take(async () => {
      const job =
        replica.log.state.get(tenantErasureKey(id)) ??
        (await this.#recordTenant(id, tenantMark(tenants.get(id), await this.#pseudonymOf(id))))
      await this.#forget()
      return job
    })
  }

  /** Erases a tenant again, on the leader, if a recovery has taken its erasure out of the log. */
  repeatTenant(erased: ErasedTenant): Promise<void> {
    return this.#repetitions.take(async () => {
      if (await this.lacksErasureOf(erased)) await this.#recordTenant(erased.id, erased.mark)
      if (this.isUnfinished(erased.id)) await this.#forget()
    })
  }

  /** False also if the id belongs to a different tenant in this history. */
  async lacksErasureOf({ id, pseudonym }: ErasedTenant): Promise<boolean> {
    const { replica, tenants } = this.#parts
    if (tenants.has(id)) return (await this.#pseudonymOf(id)) === pseudonym
    return replica.log.state.get(tenantErasureKey(id)) === undefined
  }

  /** Erases again, on the leader, the streams whose erasure a recovery has taken out of the log. */
  repeat(tenant: number, streams: readonly string[]): Promise<void> {
    return this.#repetitions.take(async () => {
      const missing = await this.unrecorded(tenant, streams)
      while (missing.length > 0) {
        const next = missing.splice(0, proposalsAtOnce)
        await Promise.all(next.map((stream) => this.#record(tenant, stream, [])))
      }
      if (this.isUnfinished(tenant)) await this.#forget()
    })
  }

  /** Those of the streams whose erasure the log lacks, and can take. */
  async unrecorded(tenant: number, streams: readonly string[]): Promise<string[]> {
    const recorded = await this.#readRecorded(tenant)
    const isGateOpen = this.#parts.replica.usesGate(recoveryGate)
    return streams.filter(
      (stream) => !recorded.has(stream) && (isGateOpen || !this.#isMarked(tenant, stream)),
    )
  }

  /** Whether the nodes have yet to be told to remove what the tenant's last erasure left. */
  isUnfinished(tenant: number): boolean {
    const positionOf = (key: string): number => Number(this.#parts.replica.log.state.get(key) ?? -1)
    return (
      Math.max(positionOf(erasureKey(tenant)), positionOf(tenantErasureKey(tenant))) >
      positionOf(lastErasureKey)
    )
  }

  /** What the record at a position has erased; null if it is not an erasure. @throws erased if its own tenant is. */
  async kindOfJob(position: number): Promise<'stream' | 'tenant' | null> {
    const { replica, tenants } = this.#parts
    if (position >= replica.log.size) await replica.barrier()
    const [record] = replica.log.read(position, 1)
    if (record === undefined) return null
    const { tenant } = parseHead(record.head)
    const event = openRecord(replica.log.state, record, tenant, await tenants.keys(tenant))?.event
    if (event?.subject === erasureStream) return 'stream'
    return event?.subject === tenantStream && event.type === tenantErasureType ? 'tenant' : null
  }

  #requireEncryption(): void {
    if (this.#parts.config.encryption.enabled) return
    const message =
      'events are not encrypted (encryption.enabled = false), so there is no key to destroy'
    throw new CratonError('invalid_request', message)
  }

  async #pseudonymOf(tenant: number): Promise<string> {
    return (await this.#parts.tenants.keys(tenant)).streamId(tenantStream)
  }

  /** The event is tenant 1's, since nobody can read those of the erased one. */
  async #recordTenant(id: number, mark: string): Promise<string> {
    const { replica, writer } = this.#parts
    requireGate(replica, tenantErasureGate, 'erasing a tenant')
    const command = { eraseTenant: { id, mark } }
    return (await writer.writeSystem(1, tenantStream, tenantErasureType, { id }, command)).position
  }

  /** A backup can have a stream's mark without its erasure: the key is taken out of backups that are older. */
  #isMarked(tenant: number, stream: string): boolean {
    return this.#parts.replica.log.state.get(keys.streamKeys(tenant, stream)) === erasedMark
  }

  /** The position of each erasure in the log, by the stream's pseudonym. */
  async #readRecorded(tenant: number): Promise<Map<string, string>> {
    const query = { stream: erasureStream, after: -1, limit: Infinity }
    const { events } = await this.#parts.reader.events(tenant, query)
    return new Map(
      events.map(({ data, position }) => [(data as { stream: string }).stream, position]),
    )
  }

  async #record(tenant: number, stream: string, stopped: Erasure['stopped']): Promise<string> {
    const { replica, writer } = this.#parts
    const isMarked = this.#isMarked(tenant, stream)
    if (isMarked)
      requireGate(replica, recoveryGate, 'erasing a stream that was restored without its key')
    const data = { stream, ...(stopped.length > 0 && { stopped }), ...linksOf(replica) }
    const erase = { stream, ...(isMarked && { isMarked }) }
    return (await writer.writeSystem(tenant, erasureStream, 'craton.erasure', data, { erase }))
      .position
  }

  /** Lets every node remove its copies. A restore looks for erasures in the state's files, so those have it before the answer. */
  async #forget(): Promise<void> {
    const { replica } = this.#parts
    await replica.log.flush()
    await replica.coverEntries()
    await replica.propose({ time: new Date().toISOString(), tenant: 1, events: [], forget: true })
  }
}
