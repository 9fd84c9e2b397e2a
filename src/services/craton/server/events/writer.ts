import { hash, randomUUID } from 'node:crypto'
import type {
  Command,
  CursorMove,
  Expected,
  Outcome,
  Refusal,
  SealedEvent,
} from '../../core/command.js'
import { CratonError } from '../../core/errors.js'
import type { CloudEvent } from '../../core/event.js'
import { canonicalText, completeEvent } from '../../core/event.js'
import { textHash } from '../../core/record.js'
import { retainedEvent } from '../../core/retention.js'
import { erasedMark, journalKey, keys } from '../../core/state.js'
import type { MasterKey } from '../../keys/master-key.js'
import type { TenantKeys } from '../../keys/tenant-keys.js'
import { saltOf, withSalt } from '../../keys/tenant-keys.js'
import { recoveryGate, requireGate, retentionGate, typeTagsGate } from '../cluster/gates.js'
import type { Config } from '../config/config.js'
import { assertSameAppend } from './duplicates.js'
import type { Notary } from './notary.js'
import { assertInHistory } from './positions.js'
import type { ProposeOptions, Replica } from '../cluster/replica.js'
import type { Tenants } from './tenants.js'
import { tenantErased, tenantStream } from './tenants.js'
import type { OpenSpan } from '../telemetry/tracer.js'

/** What a client asks to be written. */
export interface AppendRequest {
  readonly events?: unknown
  readonly expect?: unknown
  readonly cursor?: unknown
}

export interface AppendAnswer {
  readonly position: string
  /** Of the streams that were written. */
  readonly versions: Readonly<Record<string, number>>
  /** The last event's; absent without events, and while `sync_mode` is async. */
  readonly receipt?: string
  readonly duplicate?: true
}

/** Events that are ready for the log, and what is needed to answer for them. */
interface Sealed {
  readonly events: SealedEvent[]
  readonly newKeys: Record<string, string>
  readonly lastSalt: Buffer
}

/** An append is encrypted and applied in the thread of Raft, which must not pause for an election timeout. */
/** Events of one append. */
export const eventsMax = 10_000

/** Takes events from clients: completes, seals and proposes them. Works on the leader. */
export class Writer {
  readonly #config: Config
  readonly #replica: Replica
  readonly #tenants: Tenants
  readonly #notary: Notary
  readonly #master: MasterKey
  /** Keys of streams whose first event is on its way, so that all its company has the same one. */
  readonly #newKeys = new Map<string, string>()

  constructor(parts: {
    readonly config: Config
    readonly replica: Replica
    readonly tenants: Tenants
    readonly notary: Notary
    readonly master: MasterKey
  }) {
    const { config, replica, tenants, notary, master } = parts
    this.#master = master
    this.#config = config
    this.#replica = replica
    this.#tenants = tenants
    this.#notary = notary
  }

  /** Appends events of any streams, all of them or none.
   *  @throws invalid_request, limit_exceeded, version_conflict, cursor_conflict, id_conflict, erased, unavailable. */
  async append(
    tenant: number,
    request: AppendRequest,
    span: OpenSpan | null,
  ): Promise<AppendAnswer> {
    this.#replica.log.disk.requireWritable()
    refuseUnknownFields(request)
    const time = new Date().toISOString()
    const given = readEvents(request.events)
    const defaults = { newId: randomUUID, source: `/tenants/${tenant}`, time }
    const events = given.map((event, order) => completeEvent(event, order, defaults))
    const cursor = readCursorMove(request.cursor)
    if (cursor !== undefined) {
      const { origin } = request.cursor as { readonly origin?: unknown }
      await assertInHistory(this.#replica, { position: cursor.to, origin }, events.length)
    }
    return this.#write(tenant, events, {
      time,
      sent: given as readonly Partial<CloudEvent>[],
      expect: readExpect(request.expect),
      cursor,
      proposal: { isRefusable: true, span },
    })
  }

  /** Writes an event that craton itself makes: a migration, an erasure. */
  writeSystem(
    tenant: number,
    subject: string,
    type: string,
    data: unknown,
    command: Partial<Command> = {},
  ): Promise<AppendAnswer> {
    const time = new Date().toISOString()
    const source = `/tenants/${tenant}`
    const event = {
      specversion: '1.0',
      id: randomUUID(),
      source,
      type,
      subject,
      time,
      data,
    } as const
    // A tenant that has all its streams can still erase and migrate.
    const limits = { ...this.#limits(tenant), streamsMax: Number.MAX_SAFE_INTEGER }
    return this.#write(tenant, [event], { time, command: { limits, ...command } })
  }

  /** Ends the current segment, so that a backup can have it. */
  async sealSegment(): Promise<void> {
    const { segment, segmentBytes } = this.#replica.log.end
    if (segmentBytes === 0) return
    await this.#propose({ time: new Date().toISOString(), tenant: 1, events: [], seal: segment })
  }

  /** Makes a tenant, with the key that its own keys hang on. */
  async createTenant(id: number, name: string, key: Buffer): Promise<AppendAnswer> {
    const wrapped = await this.#master.wrap(key)
    const outcome = await this.#propose({
      time: new Date().toISOString(),
      tenant: id,
      events: [],
      newTenant: { id, name, key: wrapped },
      limits: this.#limits(id),
    })
    if (outcome.kind !== 'stored') throw refuse(outcome, new Map())
    return this.writeSystem(id, tenantStream, 'craton.tenant', { id, name })
  }

  async #write(
    tenant: number,
    events: readonly CloudEvent[],
    options: {
      readonly time: string
      readonly sent?: readonly Partial<CloudEvent>[]
      readonly expect?: Readonly<Record<string, Expected>>
      readonly cursor?: CursorMove | undefined
      readonly command?: Partial<Command>
      readonly proposal?: ProposeOptions
    },
  ): Promise<AppendAnswer> {
    const { time, sent = [], expect = {}, cursor, command = {}, proposal } = options
    const tenantKeys = await this.#tenants.keys(tenant)
    const names = new Map<string, string>()
    const idOf = (name: string): string => {
      const id = tenantKeys.streamId(name)
      names.set(id, name)
      return id
    }
    const hasId = sent.map(({ id }) => id !== undefined)
    const sealed = this.#seal(tenant, events, { tenantKeys, hasId, idOf })
    const expected = Object.entries(expect).map(([name, version]) => [idOf(name), version] as const)
    const outcome = await this.#propose(
      {
        time,
        tenant,
        events: sealed.events,
        limits: this.#limits(tenant),
        ...(expected.length > 0 ? { expect: Object.fromEntries(expected) } : {}),
        ...(cursor === undefined ? {} : { cursor }),
        ...(Object.keys(sealed.newKeys).length > 0 ? { keys: sealed.newKeys } : {}),
        ...this.#sealSegment(),
        ...this.#beginJournal(),
        ...command,
      },
      proposal,
    )
    if (outcome.kind === 'stored' && outcome.positions !== undefined) {
      const { positions } = outcome
      assertSameAppend(this.#replica.log, { tenant, tenantKeys, sent, positions, cursor })
    }
    return this.#answer(tenant, outcome, { names, sealed })
  }

  /** A tenant above its limit, by streams of craton itself or a limit that was lowered, goes on writing to the streams that it has. */
  #limits(tenant: number): NonNullable<Command['limits']> {
    const { max_streams_per_tenant: max, max_tenants: tenantsMax } = this.#config.limits
    const streams = Number(this.#replica.log.state.get(keys.streamCount(tenant)) ?? 0)
    return { streamsMax: Math.max(max, streams), tenantsMax }
  }

  async #propose(command: Command, options: ProposeOptions = {}): Promise<Outcome> {
    for (const [stream, key] of Object.entries(command.keys ?? {}))
      this.#newKeys.set(`${command.tenant}/${stream}`, key)
    try {
      return await this.#replica.propose(command, options)
    } finally {
      for (const stream of Object.keys(command.keys ?? {})) {
        this.#newKeys.delete(`${command.tenant}/${stream}`)
      }
    }
  }

  #seal(
    tenant: number,
    events: readonly CloudEvent[],
    {
      tenantKeys,
      hasId,
      idOf,
    }: {
      readonly tenantKeys: TenantKeys
      readonly hasId: readonly boolean[]
      readonly idOf: (name: string) => string
    },
  ): Sealed {
    const { max_record_size: recordMax, max_batch_size: batchMax } = this.#config.limits
    const newKeys: Record<string, string> = {}
    const streamKeys = new Map<string, string | null>()
    let lastSalted: Buffer = Buffer.alloc(0)
    let bytes = 0
    const hasTags = this.#replica.usesGate(typeTagsGate)
    const sealed = events.map((event, order) => {
      const text = canonicalText(event)
      const textBytes = Buffer.byteLength(text)
      bytes += textBytes
      if (textBytes > recordMax) throw tooLarge(`event ${order + 1}`, 'max_record_size', recordMax)
      if (bytes > batchMax) throw tooLarge('the append', 'max_batch_size', batchMax)
      const stream = idOf(event.subject)
      const salted = withSalt(text, textBytes)
      lastSalted = salted
      const key =
        streamKeys.get(stream) ??
        this.#keyOf(tenant, { name: event.subject, stream }, tenantKeys, newKeys)
      streamKeys.set(stream, key)
      const stored = tenantKeys.seal(key, salted)
      const retained = retainedEvent(event, { stream, newId: randomUUID, order })
      if (retained !== null) requireGate(this.#replica, retentionGate, 'retaining data')
      return {
        stream,
        stored: retained === null ? stored : tenantKeys.retain(stored, canonicalText(retained)),
        content: textHash(salted),
        id: hasId[order] === true ? idHash(event) : undefined,
        typeTag: hasTags ? tenantKeys.typeTag(event.type) : undefined,
      }
    })
    refuseRepeatedIds(sealed)
    return { events: sealed, newKeys, lastSalt: saltOf(lastSalted) }
  }

  /** The newest key of a stream; one that has none gets it with this command. */
  #keyOf(
    tenant: number,
    { name, stream }: { readonly name: string; readonly stream: string },
    tenantKeys: TenantKeys,
    newKeys: Record<string, string>,
  ): string | null {
    if (!this.#config.encryption.enabled) return null
    const known = this.#replica.log.state.get(keys.streamKeys(tenant, stream))
    if (known === erasedMark) throw refuse({ kind: 'erased', stream }, new Map([[stream, name]]))
    if (known !== undefined)
      return known.includes(' ') ? known.slice(known.lastIndexOf(' ') + 1) : known
    const key = this.#newKeys.get(`${tenant}/${stream}`) ?? tenantKeys.createStreamKey()
    newKeys[stream] = key
    return key
  }

  #sealSegment(): Pick<Command, 'seal'> {
    const { segment, segmentBytes } = this.#replica.log.end
    return segmentBytes >= this.#config.storage.segment_size ? { seal: segment } : {}
  }

  #beginJournal(): Pick<Command, 'journal'> {
    const hasJournal = this.#replica.log.state.get(journalKey) !== undefined
    return !hasJournal && this.#replica.usesGate(recoveryGate) ? { journal: true } : {}
  }

  async #answer(
    tenant: number,
    outcome: Outcome,
    { names, sealed }: { readonly names: ReadonlyMap<string, string>; readonly sealed: Sealed },
  ): Promise<AppendAnswer> {
    if (outcome.kind !== 'stored') throw refuse(outcome, names)
    const { position, duplicate } = outcome
    // A stream may have any name, `__proto__` included.
    const versions = Object.create(null) as Record<string, number>
    for (const [id, version] of outcome.versions) versions[names.get(id) ?? id] = version
    const answer = { position: String(position), versions }
    const isAsync = this.#config.storage.sync_mode === 'async'
    if (duplicate && isAsync) return { ...answer, duplicate }
    if (duplicate) {
      return { ...answer, duplicate, receipt: await this.#notary.receipt(tenant, position) }
    }
    if (sealed.events.length === 0 || isAsync) return answer
    const [record] = this.#replica.log.read(position, 1)
    return { ...answer, receipt: this.#notary.prove(position, record?.head ?? '', sealed.lastSalt) }
  }
}

/** A misspelt `expect` would write without its condition, and a bare event would be acknowledged without being written. */
function refuseUnknownFields(request: AppendRequest): void {
  const unknown = Object.keys(request).find(
    (name) => !['events', 'expect', 'cursor'].includes(name),
  )
  if (unknown === undefined) return
  throw new CratonError(
    'invalid_request',
    `an append has events (a list), expect and cursor, but no ${unknown}`,
  )
}

function readEvents(given: unknown): readonly unknown[] {
  if (given === undefined) return []
  if (!Array.isArray(given)) throw new CratonError('invalid_request', 'events must be a list')
  if (given.length <= eventsMax) return given
  throw tooManyEvents()
}

/** The refusal of an append with more than `eventsMax` events. */
export function tooManyEvents(): CratonError {
  const message = `the append has too many events; send at most ${eventsMax} at a time`
  return new CratonError('limit_exceeded', message, { max: eventsMax })
}

function readExpect(given: unknown): Record<string, Expected> {
  if (given === undefined) return {}
  const entries = typeof given === 'object' && given !== null ? Object.entries(given) : null
  const isExpected = (value: unknown): value is Expected =>
    value === 'exists' || (Number.isSafeInteger(value) && Number(value) >= 0)
  if (entries?.every(([, value]) => isExpected(value)) !== true) {
    const message = 'expect must give each stream a version, 0 for none, or "exists"'
    throw new CratonError('invalid_request', message)
  }
  return Object.fromEntries(entries)
}

function readCursorMove(given: unknown): CursorMove | undefined {
  if (given === undefined) return undefined
  const { name, from, to } = (given ?? {}) as Record<string, unknown>
  const [before, after] = [Number(from), Number(to)]
  if (
    typeof name !== 'string' ||
    name === '' ||
    !Number.isSafeInteger(before) ||
    !Number.isSafeInteger(after) ||
    after < before
  ) {
    const message = 'cursor must have a name, and from and to, two positions that do not fall'
    throw new CratonError('invalid_request', message)
  }
  return { name, from: before, to: after }
}

function refuseRepeatedIds(events: readonly SealedEvent[]): void {
  const seen = new Set<string>()
  for (const [order, { id }] of events.entries()) {
    if (id === undefined) continue
    if (seen.has(id))
      throw new CratonError(
        'id_conflict',
        `event ${order + 1} has the source and id of an earlier one of this append`,
      )
    seen.add(id)
  }
}

/** What the state knows an event's source and id by. */
export const idHash = ({ source, id }: CloudEvent): string =>
  hash('sha256', `${source}\0${id}`, 'base64url').slice(0, 22)

/** The refusal of what exceeds a setting of `limits`. */
export const tooLarge = (what: string, limit: string, max: number): CratonError =>
  new CratonError('limit_exceeded', `${what} is larger than limits.${limit}, ${max} bytes`, {
    limit,
    max,
  })

/** Says a refusal in the words and names of the client. */
export function refuse(refusal: Refusal, names: ReadonlyMap<string, string>): CratonError {
  const nameOf = (id: string): string => names.get(id) ?? id
  switch (refusal.kind) {
    case 'version-conflict': {
      const { expected, actual } = refusal
      const stream = nameOf(refusal.stream)
      const message = `stream ${stream} is at version ${actual}, not ${expected}`
      return new CratonError('version_conflict', message, { stream, expected, actual })
    }
    case 'cursor-conflict': {
      const { actual } = refusal
      return new CratonError('cursor_conflict', `the cursor is at ${actual}`, { actual })
    }
    case 'id-conflict': {
      const message = `an event of this append is at position ${refusal.position} already, others are not`
      return new CratonError('id_conflict', message, { position: refusal.position })
    }
    case 'erased':
      return new CratonError('erased', `stream ${nameOf(refusal.stream)} was erased`)
    case 'limit': {
      const { limit, max } = refusal
      return new CratonError('limit_exceeded', `limits.${limit} is ${max}`, { limit, max })
    }
    case 'no-tenant':
      return new CratonError('not_found', `there is no tenant ${refusal.tenant}`)
    case 'tenant-erased':
      return tenantErased(refusal.tenant)
    case 'tenant-exists':
      return new CratonError('already_exists', `tenant ${refusal.tenant} is there already`)
  }
}
