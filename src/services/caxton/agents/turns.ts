/** Makes the log entry of a turn from what its sandbox did. */
import { weightOf } from '../base/json.js'
import { defaultRetry } from '../invocations/retries.js'
import { EffectNames, randomSeedOf, seedOf } from '../invocations/seeds.js'
import { intlVersion } from '../sandbox/intl.js'
import { processTimeZone } from '../sandbox/time-zone.js'
import { addressOf } from '../state/address.js'
import { originOf } from '../state/call-answers.js'
import type { Origin } from '../state/call-answers.js'
import { isAtLeast } from '../state/commands.js'
import type { Format, Turn } from '../state/commands.js'
import type { InvocationRecords } from '../state/invocation-records.js'
import { indexOf } from '../state/journal.js'
import type { Journal, StartEntry, TimeRules } from '../state/journal.js'
import type { Deployment, Message, RetryPolicy, Waiting } from '../state/types.js'
import type { Served } from './calls.js'
import { messagesOf, newSeeds } from './effects.js'

/** What a run begins with. */
export type Start = Origin & TimeRules & Pick<StartEntry, 'keySeed' | 'intlVersion'>

export interface Stamp {
  /** The real time at which the run began. */
  readonly at: number
  /** The time from which the agent's delays count. */
  readonly clock: number
  readonly start: Start
  readonly format: Format
  readonly journal: Journal | undefined
}

type Place = Pick<Turn, 'agent' | 'key' | 'epoch' | 'sequence' | 'run' | 'follows' | 'node'>

export function turnOf(place: Place, message: Message, ended: Served, stamp: Stamp): Turn {
  const { agent, key, epoch, sequence, run, follows, node } = place
  const { at, clock, start, format, journal } = stamp
  const { seed, keySeed } = start
  let names: EffectNames | undefined
  const isDone = ended.kind === 'done'
  const sending = {
    sender: addressOf(agent, key),
    turn: `${run}-${sequence}`,
    message,
    at: clock,
    format,
    names:
      keySeed === undefined
        ? undefined
        : () =>
            (names ??= new EffectNames(
              keySeed,
              [start.at, ...indexOf(journal).times.values()],
              start,
            )),
  }
  return {
    kind: 'turn',
    at,
    format,
    agent,
    key,
    epoch,
    sequence,
    run,
    follows,
    message: message.message_id,
    node,
    tookMs: ended.tookMs,
    state: isDone ? ended.state : [],
    sends: isDone ? messagesOf(ended.sends, sending) : [],
    error: isDone ? undefined : ended.error,
    seed,
    forget: ended.forget,
    isFinal: ended.isFinal,
    cancels: isDone ? ended.cancels : undefined,
    result: isDone && isAtLeast(format, 4) ? ended.result : undefined,
    startedAt: keySeed !== undefined && journal !== undefined ? start.at : undefined,
    timeZone: start.timeZone,
  }
}

/** Undefined for a turn under the rules before format 3. A journal keeps the rules under which it was begun. */
export function policyOf(
  { retry }: Deployment,
  { answers, journal }: Waiting,
): RetryPolicy | undefined {
  if (answers !== undefined) return undefined
  return journal === undefined ? retry : (retry ?? defaultRetry)
}

/** The clock, the time zone and the seeds of each turn. One that has made calls comes alone, and begins as it did before. */
export function startsOf(
  batch: readonly Waiting[],
  records: InvocationRecords | undefined,
  { at, format }: Pick<Stamp, 'at' | 'format'>,
): Start[] {
  const drawn = records === undefined && format !== undefined ? newSeeds(batch.length) : []
  const ofNode = isAtLeast(format, 7) && { timeZone: processTimeZone(), intlVersion }
  return batch.map(({ message, tries, answers, journal }, position) => {
    if (journal !== undefined) {
      const { times, seed, keySeed, timeRules, timeZone, intlVersion } = indexOf(journal)
      return { at: times.get(0) ?? 0, seed, keySeed, ...timeRules, timeZone, intlVersion }
    }
    const keySeed = records && seedOf(records, message)
    const seed = keySeed === undefined ? drawn[position] : randomSeedOf(keySeed, tries)
    return {
      at,
      seed,
      keySeed,
      masksDerivedTimes: isAtLeast(format, 5) || undefined,
      ...(isAtLeast(format, 8) && { masksEncodedAndEarlierTimes: true }),
      ...ofNode,
      ...originOf(answers),
    }
  })
}

export const bytesOf = ({ state, sends, result }: Turn): number =>
  sends.reduce((sum, { content }) => sum + weightOf(content), weightOf(state) + weightOf(result))
