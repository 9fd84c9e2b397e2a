/** Deliveries when a new version moves a rule to another channel. Its alerts resolve on the old channel and fire on the new one, but a
 *  receiver that had the old channel and has the new one must see each of them as one alert. */
import type { Bundle } from '../language/bundle.js'
import type { Sink } from '../language/sink.js'
import { mergeEvents } from './outbox.js'
import type { Derived, Outbox } from './outbox.js'
import { keyed } from './sinks.js'
import type { KeyedSink } from './sinks.js'

/** A sink of the former version whose receiver follows a rule to another channel. */
interface MovedSink {
  readonly channel: string
  readonly backlog: readonly Derived[]
  /** The key of the sink that takes its place. */
  readonly successor: string
}

interface Activation {
  readonly before: Bundle
  readonly after: Bundle
  /** The sinks of all bundles before the activation. */
  readonly sinks: readonly KeyedSink[]
}

/** What a receiver identifies an alert by. The order of its labels does not matter. */
export const identityOf = ({ event, labels }: Omit<Derived, 'sequence'>): string =>
  JSON.stringify([
    event.rule,
    Object.keys(labels)
      .sort()
      .map((name) => [name, labels[name]]),
  ])

/** Lasts for one activation. */
export class ChannelMoves {
  readonly #outbox: Outbox
  readonly #formerSinks: readonly KeyedSink[]
  /** The newest event before the activation. */
  readonly #sequence: number
  readonly #movedSinks: MovedSink[] = []

  /** Takes the backlogs of the sinks that move, which `startSinks` would drop. */
  constructor(outbox: Outbox, { before, after, sinks }: Activation) {
    this.#outbox = outbox
    this.#formerSinks = sinks
    this.#sequence = outbox.sequence
    for (const { key, sink } of keyed(before)) {
      const successor = successorOf(sink, before, after)
      if (successor === undefined) continue
      const { channel } = sink
      this.#movedSinks.push({ channel, backlog: outbox.pending(key, channel, Infinity), successor })
      outbox.replaceBacklog(key, [])
    }
  }

  /** @param sinks those of all bundles after the activation.
   *  @param difference the events with which the activation has begun and ended alerts. */
  finish(sinks: readonly KeyedSink[], difference: readonly Derived[]): void {
    const outbox = this.#outbox
    const moves = movesIn(difference)
    for (const { key, sink } of sinks) {
      if (outbox.ledger.draining.has(key)) continue
      const had = channelsOf(sink, this.#formerSinks)
      const has = channelsOf(sink, sinks)
      const skipped = new Set(
        moves.filter(([end, start]) => had.has(end.channel) && has.has(start.channel)).flat(),
      )
      const inherited = this.#movedSinks
        .filter(({ successor }) => successor === key)
        .flatMap(({ channel, backlog }) => [
          backlog,
          outbox.after(this.#sequence, { channel, limit: Infinity }),
        ])
      if (skipped.size === 0 && inherited.length === 0) continue
      const events = mergeEvents([...inherited, outbox.pending(key, sink.channel, Infinity)])
      outbox.replaceBacklog(
        key,
        events.filter((each) => !skipped.has(each)),
      )
    }
  }
}

/** The key of the sink with which a receiver leaves its channel for one that has gained a rule. */
export function successorOf(sink: Sink, before: Bundle, after: Bundle): string | undefined {
  if (channelsOf(sink, keyed(after)).has(sink.channel)) return undefined
  const gained = after.rules
    .filter(
      ({ name, channel }) =>
        !before.rules.some((rule) => rule.name === name && rule.channel === channel),
    )
    .map(({ channel }) => channel)
  return keyed(after).find(
    (each) => receiverOf(each.sink) === receiverOf(sink) && gained.includes(each.sink.channel),
  )?.key
}

/** The alerts that have ended on one channel and begun on another. */
function movesIn(difference: readonly Derived[]): (readonly [end: Derived, start: Derived])[] {
  const withStatus = (status: string): Derived[] =>
    difference.filter(({ event }) => event.status === status)
  const starts = new Map(withStatus('firing').map((start) => [identityOf(start), start]))
  return withStatus('resolved').flatMap((end) => {
    const start = starts.get(identityOf(end))
    return start === undefined ? [] : [[end, start] as const]
  })
}

/** The channels that the receiver of a sink gets through any of these sinks. */
const channelsOf = (sink: Sink, sinks: readonly KeyedSink[]): Set<string> =>
  new Set(
    sinks
      .filter((each) => receiverOf(each.sink) === receiverOf(sink))
      .map((each) => each.sink.channel),
  )

/** Paging services tell their accounts apart by a header. */
const receiverOf = ({ url, format, headers = [] }: Sink): string =>
  JSON.stringify([url, format, headers])
