/** Finds the receivers that a new version cuts off from the ends of their alerts. */
import { isDeepStrictEqual } from 'node:util'
import type { Bundle } from '../language/bundle.js'
import type { Rule } from '../language/rules.js'
import type { Sink } from '../language/sink.js'
import { successorOf } from './channel-moves.js'

/** A warning for each sink at which alerts would stay open. It does not depend on what fires now, which may change until the
 *  activation. @param others the other bundles in force, whose rules and sinks share the channels. */
export function openAlertWarnings(
  before: Bundle,
  after: Bundle,
  others: readonly Bundle[],
): string[] {
  return before.sinks.flatMap((sink) => {
    if ([after, ...others].some((bundle) => hasSameSink(bundle, sink))) return []
    const names = [
      ...ownRulesLostBy(sink, before, after).map(({ name }) => name),
      // The rules of other bundles stay on the channel, even if the sink moves.
      ...others.flatMap((other) =>
        rulesFor(sink, other).map(({ name }) => `${name} (bundle ${other.name})`),
      ),
    ]
    if (names.length === 0) return []
    return (
      `sink ${sink.name}: version ${after.version} no longer sends the channel ${sink.channel} to its URL, ` +
      `so alerts of ${names.join(', ')} that are firing at the activation get no resolved event there; ` +
      'keep the sink until they have resolved, or close them at the receiver'
    )
  })
}

/** Other headers on the same channel are usually a new token for the same receiver. */
const hasSameSink = ({ sinks }: Bundle, { channel, url }: Sink): boolean =>
  sinks.some((each) => each.channel === channel && isDeepStrictEqual(each.url, url))

const rulesFor = ({ channel }: Sink, { rules }: Bundle): Rule[] =>
  rules.filter((rule) => rule.channel === channel && rule.resolves)

function ownRulesLostBy(sink: Sink, before: Bundle, after: Bundle): Rule[] {
  const { channel } = sink
  const rules = rulesFor(sink, before)
  if (successorOf(sink, before, after) === undefined) return rules
  // A sink that moves gets the ends of all alerts that leave its former channel.
  return rules.filter(({ name }) =>
    after.rules.some((rule) => rule.name === name && rule.channel === channel),
  )
}
