/** Derives an invocation's seed from its record, and from that seed the keys of its calls and the ids of its messages. A turn that
 *  runs again after a restore has lost its journal, and still arrives at the same ones. The output must not change. */
import { hash } from 'node:crypto'
import type { Call } from '../sandbox/protocol.js'
import { askPrefix } from '../state/call-answers.js'
import type { InvocationRecords } from '../state/invocation-records.js'
import type { TimeRules } from '../state/journal.js'
import type { Message } from '../state/types.js'
import { identityOf } from './describe-call.js'
import { TimeMask } from './time-mask.js'

const digestOf = (text: string): string => hash('sha256', text).slice(0, 32)

/** The id of a message from an agent already covers its parent's seed and its content. */
export function seedOf(records: InvocationRecords, message: Message): string {
  const { message_id: id, receiver, content, during } = message
  const generation = records.get(message)?.generation
  // A question's id ends with the number of its step, which depends on how often the turn has polled before.
  const stableId = during === undefined ? id : id.replace(/^(ask-[\da-f]{32}-\d+)-\d+$/, '$1')
  const origin = generation === undefined ? [stableId] : [id, generation, content]
  return digestOf(records.secret + JSON.stringify([receiver, origin]))
}

/** Each try of a turn that has made no call draws other numbers. */
export const randomSeedOf = (seed: string, tries: number): string =>
  tries === 0 ? seed : digestOf(`${seed} ${tries}`)

/** Names what one turn does by its target and content, and by how often the turn has done the same before. */
export class EffectNames {
  readonly #seed: string
  readonly #taken = new Set<string>()
  readonly #times: TimeMask

  constructor(seed: string, clockReadings: Iterable<number>, timeRules: TimeRules = {}) {
    this.#times = new TimeMask(timeRules)
    this.#seed = seed
    for (const at of clockReadings) this.noteClock(at)
  }

  /** The turn's clock differs after a restore, so its readings do not count as content. */
  noteClock(at: number): void {
    this.#times.noteClock(at)
  }

  /** @param recorded the key in the journal, which stays even if a replay changes the request. */
  keyOf(call: Call, step: number, recorded: string | undefined): string | undefined {
    if (call.op === 'sleep' || call.op === 'signal') return undefined
    const [prefix, suffix] = call.op === 'ask' ? [askPrefix, `-${step}`] : ['call-', '']
    if (recorded === undefined) return this.#next(prefix, identityOf(call)) + suffix
    this.#taken.add(recorded.slice(0, recorded.length - suffix.length))
    return recorded
  }

  messageIdOf(receiver: string, content: unknown): string {
    return this.#next('sent-', JSON.stringify([receiver, content]))
  }

  #next(prefix: string, identity: string): string {
    const stem = prefix + digestOf(`${this.#seed} ${this.#times.apply(identity)}`)
    let count = 1
    while (this.#taken.has(`${stem}-${count}`)) count += 1
    this.#taken.add(`${stem}-${count}`)
    return `${stem}-${count}`
  }
}
