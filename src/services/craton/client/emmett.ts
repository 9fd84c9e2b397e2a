import type {
  AggregateStreamOptions,
  AggregateStreamResult,
  AppendToStreamOptions,
  AppendToStreamResult,
  Event,
  EventStore,
  ReadEvent,
  ReadEventMetadataWithGlobalPosition,
  ReadStreamResult,
} from '@event-driven-io/emmett'
import {
  assertExpectedVersionMatchesCurrent,
  ExpectedVersionConflictError,
  NO_CONCURRENCY_CHECK,
  STREAM_DOES_NOT_EXIST,
  STREAM_EXISTS,
} from '@event-driven-io/emmett'
import { CratonError } from '../core/errors.js'
import type { CratonClient, NewEvent, StoredEvent } from './client.js'
import { exactJson } from './exact-json.js'

const pageEvents = 1000
/** The CloudEvents attribute that holds Emmett's metadata, as JSON text: attributes cannot be objects. */
const metadataAttribute = 'metadata'

/** Craton as an event store of Emmett. */
export function getCratonEventStore(
  client: CratonClient,
): EventStore<ReadEventMetadataWithGlobalPosition> {
  return new CratonEventStore(client) as unknown as EventStore<ReadEventMetadataWithGlobalPosition>
}

/** Which events of a stream are wanted, by version. */
interface Range {
  readonly from?: bigint
  readonly to?: bigint
  readonly maxCount?: bigint
}

/** Converts an event between the application's form and the stored one. */
type Cast = (event: never) => { readonly data: unknown; readonly metadata?: object }

interface Casts {
  readonly schema?: { readonly versioning?: { readonly upcast?: Cast; readonly downcast?: Cast } }
}

type ReadOptions = Range & Casts & Pick<AppendToStreamOptions, 'expectedStreamVersion'>

class CratonEventStore {
  readonly #client: CratonClient

  constructor(client: CratonClient) {
    this.#client = client
  }

  async aggregateStream<State, EventType extends Event>(
    stream: string,
    { evolve, initialState, read }: AggregateStreamOptions<State, EventType>,
  ): Promise<AggregateStreamResult<State>> {
    const { events, ...rest } = await this.readStream<EventType>(stream, read as ReadOptions)
    const state = events.reduce((before, event) => evolve(before, event), initialState())
    // The version of the state, so that an append after a partial read conflicts.
    const isPartial = read?.to !== undefined || read?.maxCount !== undefined
    const partialVersion = events.at(-1)?.metadata.streamPosition ?? 0n
    return { ...rest, ...(isPartial && { currentStreamVersion: partialVersion }), state }
  }

  async readStream<EventType extends Event>(
    stream: string,
    { from = 1n, to, maxCount, expectedStreamVersion, schema }: ReadOptions = {},
  ): Promise<ReadStreamResult<EventType, ReadEventMetadataWithGlobalPosition>> {
    const last = to ?? (maxCount === undefined ? Infinity : from + maxCount - 1n)
    const { events, version } = await this.#readRange(stream, Number(from), Number(last))
    const currentStreamVersion = BigInt(version)
    assertExpectedVersionMatchesCurrent(currentStreamVersion, expectedStreamVersion, 0n)
    return {
      currentStreamVersion,
      events: events.map((event) => cast(toRead<EventType>(event), schema?.versioning?.upcast)),
      streamExists: version > 0,
    }
  }

  async appendToStream(
    stream: string,
    events: readonly Event[],
    { expectedStreamVersion: expected, schema }: Omit<ReadOptions, keyof Range> = {},
  ): Promise<AppendToStreamResult> {
    const version = toExpected(expected)
    try {
      const { versions } = await this.#client.append({
        events: events.map((event) => toNew(stream, cast(event, schema?.versioning?.downcast))),
        ...(version === null ? {} : { expect: { [stream]: version } }),
      })
      // An append without events writes no stream, and so tells no version.
      const next =
        events.length > 0
          ? (versions[stream] ?? 0)
          : typeof version === 'number'
            ? version
            : (await this.#readRange(stream, 1, 0)).version
      const createdNewStream = events.length > 0 && next === events.length
      return { nextExpectedStreamVersion: BigInt(next), createdNewStream }
    } catch (error) {
      if (!(error instanceof CratonError) || error.code !== 'version_conflict') throw error
      const actual = BigInt(Number(error.fields['actual']))
      throw new ExpectedVersionConflictError(actual, expected ?? NO_CONCURRENCY_CHECK)
    }
  }

  async streamExists(stream: string): Promise<boolean> {
    try {
      return (await this.#client.read({ stream, limit: 1 })).length > 0
    } catch (error) {
      if (error instanceof CratonError && error.code === 'erased') return false
      throw error
    }
  }

  /** A server of release 0.1 ignores `fromVersion` and tells no version; it is read to the end of the stream. */
  async #readRange(
    stream: string,
    first: number,
    last: number,
  ): Promise<{ readonly events: StoredEvent[]; readonly version: number }> {
    const events: StoredEvent[] = []
    const fromVersion = Math.min(Math.max(first, 1), Number.MAX_SAFE_INTEGER)
    let seen: StoredEvent | undefined
    for (;;) {
      const left = last - (seen?.version ?? fromVersion - 1)
      const limit = Math.min(pageEvents, Math.max(left, 1))
      const after = Number(seen?.position ?? -1)
      const page = await this.#client.readPage({ stream, fromVersion, after, limit })
      events.push(...page.events.filter(({ version }) => version >= first && version <= last))
      seen = page.events.at(-1) ?? seen
      const version = page.version ?? seen?.version ?? 0
      const isCovered = page.version !== undefined && left <= limit
      if (isCovered || page.events.length < limit) return { events, version }
    }
  }
}

function toExpected(expected: unknown): number | 'exists' | null {
  if (expected === undefined || expected === NO_CONCURRENCY_CHECK) return null
  if (expected === STREAM_DOES_NOT_EXIST) return 0
  return expected === STREAM_EXISTS ? 'exists' : Number(expected)
}

function cast<Given extends object>(event: Given, convert: Cast | undefined): Given {
  if (convert === undefined) return event
  const { data, metadata } = convert(event as never)
  const before = (event as { readonly metadata?: object }).metadata
  return { ...event, data, ...(metadata && { metadata: { ...before, ...metadata } }) }
}

/** A bigint is stored as its digits, as in Emmett's other stores. */
function toNew(subject: string, event: Event & { readonly metadata?: unknown }): NewEvent {
  const json = (value: unknown): string => exactJson(value, { bigint: 'string' })
  const { data } = JSON.parse(json({ data: event.data })) as { readonly data?: unknown }
  const metadata = event.metadata === undefined ? {} : { [metadataAttribute]: json(event.metadata) }
  return { subject, type: event.type, data, ...metadata }
}

/** Other writers may use the attribute for something else. */
function readMetadata(text: unknown): object {
  try {
    return typeof text === 'string' && text.startsWith('{') ? (JSON.parse(text) as object) : {}
  } catch {
    return {}
  }
}

const toRead = <EventType extends Event>({
  type,
  data,
  id,
  subject,
  version,
  position,
  [metadataAttribute]: metadata,
}: StoredEvent): ReadEvent<EventType, ReadEventMetadataWithGlobalPosition> =>
  ({
    kind: 'Event',
    type,
    data,
    metadata: {
      ...readMetadata(metadata),
      messageId: id,
      streamName: subject,
      streamPosition: BigInt(version),
      globalPosition: BigInt(position),
    },
  }) as unknown as ReadEvent<EventType, ReadEventMetadataWithGlobalPosition>
