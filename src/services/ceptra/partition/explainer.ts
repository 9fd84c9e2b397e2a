import type { RuleHealth } from '../engine/bundle-health.js'
import type { WireEntry } from '../engine/entries.js'
import { decodeEntry } from '../engine/entries.js'
import { readEntryEvents } from '../engine/entry-events.js'
import type { Version } from '../engine/installed.js'
import type { Derived } from '../engine/outbox.js'
import { CeptraError } from '../errors.js'
import type { ComparisonResult } from '../explain/comparison.js'
import type { Explanation, Question } from '../explain/evidence.js'
import type { Bundle } from '../language/bundle.js'
import { EngineThread } from './engine-thread.js'
import type { PartitionService } from './partition-service.js'
import type { Start } from './queries.js'

/** Why there is a derived event: what was judged, and of which events. */
export interface DerivedExplanation extends Explanation {
  /** For the id of an alert's end, the event with which the alert began. */
  readonly derived: Derived
  /** Whether the values computed again from the log are those that the alert was made with. */
  readonly confirmed: boolean
}

/** The health of a rule in force: the sums of all partitions, and the error of one where it fails. Legacy versions have none.
 *  @throws ERR_BUNDLE_UNKNOWN */
export async function healthOfRule(
  partitions: readonly PartitionService[],
  rule: string,
): Promise<RuleHealth | null> {
  await Promise.all(partitions.slice(0, 1).map((partition) => findRule(partition, rule)))
  const all = partitions.flatMap(({ view }) => view.bundles.flatMap(({ health }) => health))
  const parts = all.filter(({ name }) => name === rule)
  const worst =
    parts.find(({ isFailing }) => isFailing) ?? parts.find(({ failed }) => failed > 0) ?? parts[0]
  if (worst === undefined) return null
  const sum = (key: 'evaluated' | 'matched' | 'failed'): number =>
    parts.reduce((total, part) => total + part[key], 0)
  return { ...worst, evaluated: sum('evaluated'), matched: sum('matched'), failed: sum('failed') }
}

/** Each reading of the log has a thread with windows of its own, and anybody who may read can ask for one. */
const readersMax = 4
let readerCount = 0

/** Explains a derived event by reading the log again. @throws ERR_EVENT_UNKNOWN, ERR_EVENT_FORGOTTEN */
export async function explainDerived(
  partitions: readonly PartitionService[],
  id: string,
): Promise<DerivedExplanation> {
  for (const partition of partitions) {
    const found = await partition.ask('derived', id)
    if (found === null) continue
    const { derived, version, start } = found
    const { index, offset, at, event, basis } = derived
    if (version === null || event.status !== 'firing')
      throw forgotten(`what made ${id} is not kept any more`)
    const entry = await readEntry(partition, index)
    const explanation = await explain(
      partition,
      { entry, offset, at, rule: event.rule, ...version, ...(basis && { basis }) },
      start,
    )
    return { ...explanation, derived, confirmed: agrees(derived.readings, explanation.readings) }
  }
  throw new CeptraError(
    'ERR_EVENT_UNKNOWN',
    `there is no alert ${id}; \`ceptra events\` lists them`,
  )
}

/** Explains what a rule made of an event, by the ids of both. @throws ERR_BUNDLE_UNKNOWN, and as explainDerived. */
export async function explainEvent(
  partitions: readonly PartitionService[],
  rule: string,
  eventId: string,
): Promise<Explanation> {
  for (const partition of partitions) {
    const { name, version } = await findRule(partition, rule)
    const index = await partition.ask('eventIndex', eventId)
    if (index === null) continue
    const entry = await readEntry(partition, index)
    const { offset, time } = findEvent(entry, eventId)
    const start = await partition.ask('start', { bundle: name, at: time, index })
    return explain(partition, { entry, offset, rule, ...version }, start)
  }
  throw new CeptraError('ERR_EVENT_UNKNOWN', `no event ${eventId} came, or it is too long ago`)
}

/** The bundle in force that has a rule. */
async function findRule(
  partition: PartitionService,
  rule: string,
): Promise<{ name: string; version: Version }> {
  const { name, version, rules } = await partition.ask('ruleText', rule)
  if (name !== null && version !== null) return { name, version }
  const message = `there is no rule ${rule}; there are ${rules.join(', ') || 'none'}`
  throw new CeptraError('ERR_BUNDLE_UNKNOWN', message)
}

/** Runs a new version, and the one in force, over everything that the logs still have. */
export function compareVersions(
  partitions: readonly PartitionService[],
  { name, text: after }: Bundle,
): Promise<ComparisonResult> {
  return withReader(async (thread) => {
    const results: ComparisonResult[] = []
    for (const partition of partitions) {
      const { view, status } = partition
      const before = await partition.ask('versionInForce', name)
      const limitBytes = view.settings.values.state_bytes_max
      const omitted = await partition.ask('omitted', status.firstIndex)
      await thread.call('compare', {
        partition: partition.name,
        before,
        after,
        omitted,
        limitBytes,
      })
      for await (const page of partition.pages(status.firstIndex, view.appliedIndex)) {
        await thread.call('compareWith', page)
      }
      const result = await thread.call('comparison', null)
      if (result !== null) results.push(result)
    }
    return {
      events: results.reduce((sum, { events }) => sum + events, 0),
      isCut: results.some(({ isCut }) => isCut),
      onlyOld: results.flatMap(({ onlyOld }) => onlyOld),
      onlyNew: results.flatMap(({ onlyNew }) => onlyNew),
      both: results.flatMap(({ both }) => both),
    }
  })
}

function explain(
  partition: PartitionService,
  place: Omit<Question, 'partition' | 'clock' | 'omitted' | 'refused' | 'last'>,
  start: Start,
): Promise<Explanation> {
  assertKept(partition, start.index)
  return withReader(async (thread) => {
    const omitted = await partition.ask('omitted', start.index)
    const { clock, refused } = start
    // Events that arrived after the one in question may still have come before it.
    const isOpen = place.ordered === true && place.basis === undefined
    if (isOpen) await partition.look()
    const last = isOpen
      ? Math.max(place.entry.index, partition.view.lastEventIndex)
      : (place.basis?.until.index ?? place.entry.index)
    await thread.call('ask', { ...place, omitted, partition: partition.name, clock, refused, last })
    for await (const page of partition.pages(start.index, last)) {
      const explanation = await thread.call('explain', page)
      if (explanation !== null) return explanation
    }
    throw forgotten(`entry ${place.entry.index} does not hold that event any more`)
  })
}

async function withReader<Result>(
  read: (thread: EngineThread) => Promise<Result>,
): Promise<Result> {
  if (readerCount >= readersMax) {
    throw new CeptraError(
      'ERR_BUSY',
      `this node runs ${readersMax} explanations or backtests: ask again, or ask another node`,
    )
  }
  const thread = new EngineThread('reader')
  readerCount++
  try {
    return await read(thread)
  } finally {
    readerCount--
    await thread.close()
  }
}

async function readEntry(partition: PartitionService, index: number): Promise<WireEntry> {
  assertKept(partition, index)
  for await (const [entry] of partition.pages(index, index)) if (entry !== undefined) return entry
  throw forgotten(`the log has no entry ${index}`)
}

/** The log is cut behind snapshots; what stands before can be listed, but not explained. */
function assertKept({ status }: PartitionService, index: number): void {
  if (index >= status.firstIndex) return
  throw forgotten(
    `entry ${index} is gone: the log begins at ${status.firstIndex} here; another node may still have it`,
  )
}

function findEvent({ index, payload }: WireEntry, id: string): { offset: number; time: number } {
  const entry = decodeEntry(payload)
  for (const event of readEntryEvents(entry, index, entry.leaderMs).events) {
    if (typeof event !== 'string' && event.id === id) return event
  }
  throw forgotten(`entry ${index} does not hold event ${id}`)
}

/** Sums over several series may differ in the last bit, when the log was read from another place. */
function agrees(recorded: Derived['readings'], again: Derived['readings']): boolean {
  return Object.entries(recorded).every(([name, value]) => {
    const other = again[name] ?? null
    if (value === null || other === null) return value === other
    return Math.abs(value - other) <= 1e-9 * Math.max(Math.abs(value), Math.abs(other))
  })
}

const forgotten = (message: string): CeptraError => new CeptraError('ERR_EVENT_FORGOTTEN', message)
