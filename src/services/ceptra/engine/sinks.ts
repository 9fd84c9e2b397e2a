/** What becomes of the sinks of a bundle when a version is activated or the bundle is removed. */
import type { Bundle } from '../language/bundle.js'
import type { Sink } from '../language/sink.js'
import { mergeEvents } from './outbox.js'
import type { Outbox } from './outbox.js'

/** A sink under its key, `bundle/phase`. */
export interface KeyedSink {
  readonly key: string
  readonly sink: Sink
}

/** The body of an entry `remove`. */
export interface Removal {
  readonly name: string
  /** Drop what still waits for the sinks of the bundle. */
  readonly discard?: true
}

export const keyed = ({ name, sinks }: Bundle): KeyedSink[] =>
  sinks.map((sink) => ({ key: `${name}/${sink.name}`, sink }))

/** The sinks of the bundles in force, and those of removed bundles that still have events to get. */
export const allSinks = (bundles: readonly Bundle[], outbox: Outbox): KeyedSink[] => [
  ...bundles.flatMap(keyed),
  ...[...outbox.ledger.draining].map(([key, { sink }]) => ({ key, sink })),
]

/** The sinks of a removed bundle that still have events to get. */
const drainingSinks = (outbox: Outbox, bundle: string): KeyedSink[] =>
  allSinks([], outbox).filter(({ key }) => key.startsWith(`${bundle}/`))

/** Hands the deliveries over to a new version. A sink that is new, or renamed, begins where the former sinks of its channel are:
 *  old alerts must not page again.
 *  @param options.isGated whether the version was defined behind the feature gate, so that its sinks get records. */
export function startSinks(
  outbox: Outbox,
  bundle: Bundle,
  { before, isGated }: { before: Bundle | undefined; isGated: boolean },
): void {
  const former = before === undefined ? drainingSinks(outbox, bundle.name) : keyed(before)
  const starts = keyed(bundle).map(({ key, sink }) => {
    const alike = former.filter((each) => each.sink.channel === sink.channel)
    const same = alike.filter((each) => each.key === key)
    const sources = same.length > 0 ? same : alike
    const sequence = Math.min(outbox.sequence, ...sources.map((each) => outbox.cursor(each.key)))
    const carried = mergeEvents(sources.map((each) => outbox.carriedFor(each.key)))
    return { key, sources, sequence, carried }
  })
  for (const each of isGated || before === undefined ? former : []) {
    const heirs = starts.filter(({ sources }) => sources.includes(each))
    const reason = `version ${bundle.version} of ${bundle.name} does not have the sink`
    if (heirs.length === 0) outbox.abandon(each.key, each.sink.channel, reason)
    else if (heirs.every(({ key }) => key !== each.key)) outbox.forget(each.key)
    outbox.ledger.draining.delete(each.key)
  }
  const { records } = outbox.ledger
  for (const { key, sequence, carried } of starts) {
    outbox.carry(
      key,
      carried.filter((each) => each.sequence <= sequence),
    )
    outbox.deliveredUpTo(key, sequence)
    if (!isGated) continue
    const record = records.get(key) ?? { startSequence: sequence, refused: 0, dropped: 0 }
    const scaled = bundle.dialect.scaled === true && { keepsOverflow: true as const }
    records.set(key, { ...record, problem: null, isBlocked: false, ...scaled })
  }
}

/** Lets the sinks of a bundle that is being removed get what its channels hold now, and nothing after that. */
export function drainSinks(outbox: Outbox, bundle: Bundle): void {
  for (const { key, sink } of keyed(bundle)) {
    outbox.ledger.draining.set(key, { sink, lastSequence: outbox.sequence })
    outbox.endIfDrained(key)
  }
}

/** Gives up the sinks of a removed bundle. What waits for them counts as dropped. */
export function discardSinks(outbox: Outbox, bundle: string): void {
  for (const { key, sink } of drainingSinks(outbox, bundle))
    outbox.abandon(key, sink.channel, `${bundle} was removed with --discard`)
}
