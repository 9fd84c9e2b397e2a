import type { Command, CommandPart, Outcome, Refusal, SealedEvent, Stored } from './command.js'
import { CratonError } from './errors.js'
import { formatHead, textHash } from './record.js'
import type { KnownEvent, Log, State, StreamHead } from './state.js'
import {
  dayOf,
  erasedMark,
  erasureKey,
  formatKnownEvent,
  formatStreamHead,
  isTenantErased,
  journalKey,
  keys,
  lastErasureKey,
  readCursor,
  readFounding,
  readHead,
  readKnownEvent,
  readRestoredDigest,
  readTenant,
  readTenantIds,
  restoredKey,
  tenantErasureKey,
} from './state.js'

/** Keeps a piece of a command; the last one brings the whole. They are in the state, so a restart between two pieces loses none.
 *  @returns null while pieces are missing, or when an earlier one never came. */
export function joinParts({ part }: CommandPart, state: State, time: string): Command | null {
  const { id, order, count, text } = part
  const day = time === '' ? 0 : dayOf(time)
  if (order + 1 < count) {
    state.put(keys.part(day, id, order), text)
    return null
  }
  const texts = Array.from({ length: order }, (_, earlier) => takePart(state, day, id, earlier))
  return texts.includes(null) ? null : (JSON.parse([...texts, text].join('')) as Command)
}

/** Midnight may lie between two pieces. */
function takePart(state: State, day: number, id: string, order: number): string | null {
  for (const key of [keys.part(day, id, order), keys.part(day - 1, id, order)]) {
    const text = state.get(key)
    if (text === undefined) continue
    state.remove(key)
    return text
  }
  return null
}

/** Applies one command, all of it or nothing. It reads no clock, draws no numbers and needs no key, so every replica
 *  comes to the same bytes. */
export function applyCommand(command: Command, state: State, log: Log): Outcome {
  const time = command.time > log.lastTime ? command.time : log.lastTime
  const tenantRefusal = refuseTenant(command, state)
  if (tenantRefusal !== null) return tenantRefusal
  const day = dayOf(time)
  const known = findKnown(command, state, day)
  if (known !== null) return known
  const heads = readHeads(command, state)
  const refusal = refuseStreams(command, state, heads) ?? refuseCursor(command, state)
  if (refusal !== null) return refusal

  found(command, state, log.size)
  recover(command, state, log.size)
  rewrap(command, state)
  keepKeys(command, state)
  keepJournal(command, state, log.size)
  const versions = storeAll({ command, state, log, time, day }, heads)
  if (command.cursor !== undefined) {
    state.put(keys.cursor(command.tenant, command.cursor.name), String(command.cursor.to))
  }
  if (command.erase !== undefined) {
    state.put(keys.streamKeys(command.tenant, command.erase.stream), erasedMark)
    state.put(erasureKey(command.tenant), String(log.size - 1))
  }
  destroyTenant(command, state, log.size - 1)
  if (command.forget === true) state.put(lastErasureKey, String(log.size - 1))
  if (command.seal !== undefined) log.seal(command.seal)
  return { kind: 'stored', position: log.size - 1, versions, duplicate: false }
}

function refuseTenant({ tenant, newTenant, limits }: Command, state: State): Refusal | null {
  if (state.get(keys.tenant(newTenant?.id ?? tenant)) !== undefined)
    return newTenant === undefined ? null : { kind: 'tenant-exists', tenant }
  if (isTenantErased(state, tenant)) return { kind: 'tenant-erased', tenant }
  if (newTenant === undefined) return { kind: 'no-tenant', tenant }
  const max = limits?.tenantsMax ?? Infinity
  return readTenantIds(state).length >= max ? { kind: 'limit', limit: 'max_tenants', max } : null
}

/** A repeated append hears what the first one was told. It comes before every other check: the versions that it expects
 *  have moved by its own first time. */
function findKnown({ events, tenant }: Command, state: State, day: number): Outcome | null {
  const known = events.map(({ id }) =>
    id === undefined ? null : findEvent(state, tenant, id, day),
  )
  const first = known.find((event) => event !== null)
  if (first === undefined) return null
  const versions = new Map<string, number>()
  const positions: number[] = []
  for (const [order, event] of events.entries()) {
    const place = known[order] ?? null
    if (place === null) return { kind: 'id-conflict', position: first.position }
    versions.set(event.stream, place.version)
    positions.push(place.position)
  }
  return {
    kind: 'stored',
    position: Math.max(...positions),
    versions: [...versions],
    duplicate: true,
    positions,
  }
}

function findEvent(state: State, tenant: number, id: string, day: number): KnownEvent | null {
  return (
    readKnownEvent(state, keys.event(day, tenant, id)) ??
    readKnownEvent(state, keys.event(day - 1, tenant, id))
  )
}

/** The last record of each stream that a command appends to; null for a new stream. */
type Heads = Map<string, StreamHead | null>

function readHeads({ tenant, events }: Command, state: State): Heads {
  const heads: Heads = new Map()
  for (const { stream } of events)
    if (!heads.has(stream)) heads.set(stream, readHead(state, tenant, stream))
  return heads
}

function refuseStreams(command: Command, state: State, heads: Heads): Refusal | null {
  const { tenant, expect = {}, erase, limits } = command
  for (const [stream, expected] of Object.entries(expect)) {
    const actual = readHead(state, tenant, stream)?.version ?? 0
    const holds = expected === 'exists' ? actual > 0 : actual === expected
    if (!holds) return { kind: 'version-conflict', stream, expected, actual }
  }
  const written =
    erase === undefined || erase.isMarked === true
      ? heads
      : new Map(heads).set(erase.stream, readHead(state, tenant, erase.stream))
  let streamCount = Number(state.get(keys.streamCount(tenant)) ?? 0)
  for (const [stream, head] of written) {
    if (state.get(keys.streamKeys(tenant, stream)) === erasedMark) return { kind: 'erased', stream }
    if (head === null) streamCount += 1
  }
  const max = limits?.streamsMax ?? Infinity
  return streamCount > max ? { kind: 'limit', limit: 'max_streams_per_tenant', max } : null
}

function refuseCursor({ tenant, cursor }: Command, state: State): Refusal | null {
  if (cursor === undefined) return null
  const actual = readCursor(state, tenant, cursor.name)
  return actual === cursor.from ? null : { kind: 'cursor-conflict', actual }
}

function found({ founding, newTenant }: Command, state: State, position: number): void {
  if (founding !== undefined && readFounding(state) === null) {
    state.put(keys.founding, JSON.stringify(founding))
  }
  if (newTenant === undefined) return
  state.put(keys.tenant(newTenant.id), JSON.stringify({ ...newTenant, position }))
  state.put(keys.tenants, JSON.stringify([...readTenantIds(state), newTenant.id]))
}

function destroyTenant({ eraseTenant }: Command, state: State, position: number): void {
  if (eraseTenant === undefined) return
  const { id, mark } = eraseTenant
  state.remove(keys.tenant(id))
  state.put(keys.tenants, JSON.stringify(readTenantIds(state).filter((other) => other !== id)))
  state.put(tenantErasureKey(id), String(position))
  state.put(mark, erasedMark)
}

function recover({ recovery }: Command, state: State, size: number): void {
  if (recovery === undefined) return
  if (recovery.size !== size) {
    throw new CratonError(
      'log_damaged',
      `this log continues from a backup of ${recovery.size} records, which this node does not have; restore the same backup here`,
    )
  }
  const digest = readRestoredDigest(state)
  if (recovery.digest !== undefined && digest !== undefined && recovery.digest !== digest) {
    throw new CratonError(
      'log_damaged',
      'this node was restored from other records or keys than its cluster; restore the same backup here, or empty its data directory',
    )
  }
  state.put(keys.founding, JSON.stringify({ ...readFounding(state), origin: recovery.origin }))
  state.remove(restoredKey)
}

function rewrap({ rewrap: wrapped }: Command, state: State): void {
  if (wrapped === undefined) return
  const { signingKey, tenants } = wrapped
  state.put(keys.founding, JSON.stringify({ ...readFounding(state), signingKey }))
  for (const [id, key] of Object.entries(tenants)) {
    const tenant = readTenant(state, Number(id))
    if (tenant !== null) state.put(keys.tenant(tenant.id), JSON.stringify({ ...tenant, key }))
  }
}

/** A stream has one key, or several when a new leader did not know yet of the one that its predecessor had made. */
function keepKeys({ tenant, keys: added = {} }: Command, state: State): void {
  for (const [stream, key] of Object.entries(added)) {
    const name = keys.streamKeys(tenant, stream)
    const kept = state.get(name)?.split(' ') ?? []
    if (!kept.includes(key)) state.put(name, [...kept, key].join(' '))
  }
}

function keepJournal(
  { journal, tenant, events, cursor }: Command,
  state: State,
  size: number,
): void {
  if (state.get(journalKey) === undefined) {
    if (journal !== true) return
    state.put(journalKey, String(size))
  }
  const end = size + events.length
  if (events.length > 1) state.put(keys.journal(end), String(size))
  if (cursor === undefined) return
  const key = keys.cursor(tenant, cursor.name)
  const entry = keys.journal(end, key)
  // A cursor can move several times without a new record.
  if (state.get(entry) === undefined) state.put(entry, state.get(key) ?? '')
}

interface Place {
  readonly command: Command
  readonly state: State
  readonly log: Log
  readonly time: string
  readonly day: number
}

/** @returns the new versions of the streams. */
function storeAll(place: Place, former: Heads): Stored['versions'] {
  const {
    command: { tenant, events },
    state,
  } = place
  const heads = new Map<string, StreamHead>()
  for (const event of events) {
    const before = heads.get(event.stream) ?? former.get(event.stream) ?? null
    heads.set(event.stream, store(event, before, place))
  }
  const versions: [string, number][] = []
  for (const [stream, head] of heads) {
    state.put(keys.head(tenant, stream), formatStreamHead(head))
    versions.push([stream, head.version])
  }
  return versions
}

function store(
  event: SealedEvent,
  before: StreamHead | null,
  { command, state, log, time, day }: Place,
): StreamHead {
  const { tenant } = command
  const { stream, stored, content, id, typeTag } = event
  const position = log.size
  const version = (before?.version ?? 0) + 1
  const previous = before?.leaf ?? null
  const head = {
    position,
    time,
    tenant,
    stream,
    version,
    previous,
    stored: textHash(stored),
    content,
  }
  const label = { position, tenant, stream, typeTag }
  const leaf = log.append(formatHead(head), stored, time, label)

  state.put(keys.version(tenant, stream, version), String(position))
  if (before === null) {
    const streamCount = Number(state.get(keys.streamCount(tenant)) ?? 0) + 1
    state.put(keys.streamCount(tenant), String(streamCount))
  }
  if (id !== undefined) {
    state.put(keys.event(day, tenant, id), formatKnownEvent({ position, version }))
  }
  return { version, position, leaf }
}
