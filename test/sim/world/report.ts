import { stepKinds } from '../../campaign/step-rules.js'
import { lastingFaults } from './faults/lasting.js'
import { stormFaults } from './faults/storm.js'
import { troubleKinds } from './faults/troubles.js'
import { Pairs } from './pairs.js'
import { mixedFaults } from './presets.js'
import type { WorldResult } from './run-world.js'

/** A campaign that never met one of these proves nothing about it. */
export const campaignEvents = [
  ...stepKinds,
  ...mixedFaults,
  ...[...troubleKinds, ...Object.keys(stormFaults), 'flip', 'remove', 'revert', 'why'].map(
    (kind) => `${kind}:`,
  ),
  ...['slow start', 'founding (adoption)', 'migration'],
]

export const livenessEvents = [
  ...Object.keys(lastingFaults),
  'slow loop',
  'slow syncs',
  'one partition fails',
  'replicate',
].map((kind) => `${kind}:`)

/** An event with and without its variant: `kind (variant) [partition]` is a step, and `kind: subject` anything else. */
const namesOf = (event: string): string[] =>
  event.includes(': ')
    ? [event.replace(/ ?: .*/, ':')]
    : [event.replace(/ \[.*/, ''), event.replace(/ [([].*/, '')]

/** Prints each run as it ends, and the totals. */
export class Report {
  failedCount = 0
  #runCount = 0
  #simulatedSeconds = 0
  readonly #seen = new Set<string>()
  readonly #pairs = new Pairs()
  /** By known fault, the runs that have met it. */
  readonly #known = new Map<string, string[]>()
  readonly #isStrict: boolean

  /** @param options `isStrict`: a known fault fails its run. */
  constructor({ isStrict }: { readonly isStrict: boolean }) {
    this.#isStrict = isStrict
  }

  /** @param flags those of `npm run sim:world` that repeat the run. */
  add(name: string, flags: string, result: WorldResult): void {
    const { failures, knownFailures, events, simulatedSeconds, traceDigest } = result
    this.#runCount += 1
    this.#simulatedSeconds += simulatedSeconds
    for (const each of [...events.flatMap(namesOf), ...result.reachedCases]) this.#seen.add(each)
    this.#pairs.add(result.settings, result.ranSteps)
    for (const fault of Object.keys(knownFailures))
      this.#known.set(fault, [...(this.#known.get(fault) ?? []), name])
    const [failure] = [...failures, ...(this.#isStrict ? Object.values(knownFailures) : [])]
    const outcome = failure === undefined ? 'passed' : 'FAILED'
    const evictions = result.evictionCount === 0 ? '' : `, ${result.evictionCount} evictions`
    console.log(
      `${name} ${outcome}: ${simulatedSeconds.toFixed(0)} simulated seconds${evictions}, trace ${traceDigest}`,
    )
    if (failure === undefined) return
    this.failedCount += 1
    console.error(
      `${name}: ${failure.problem}\n  settings: ${result.settings.join(', ')}\n  events: ${failure.events.join('; ')}`,
    )
    console.error(`  replay: npm run sim:world -- ${flags} --journal journal.txt`)
  }

  /** @param required the events and cases that some run must have reached. @returns the exit code. */
  finish({
    required,
    listsPairs,
  }: {
    readonly required: readonly string[]
    readonly listsPairs: boolean
  }): number {
    if (listsPairs) console.log(this.#pairs.describeMissing().join('\n'))
    for (const [fault, runs] of this.#known)
      console.log(
        `known fault in ${runs.length} of ${this.#runCount} runs, first in ${runs[0]}: ${fault}`,
      )
    const missing = this.failedCount === 0 ? required.filter((each) => !this.#seen.has(each)) : []
    if (missing.length > 0) console.log(`FAILED: never exercised: ${missing.join(', ')}`)
    const isEmpty = this.#runCount === 0
    if (isEmpty) console.log('FAILED: none of these seeds matches; raise --seeds')
    const failedCount = this.failedCount + Number(isEmpty || missing.length > 0)
    console.log(`${(this.#simulatedSeconds / 60).toFixed(0)} simulated minutes`)
    console.log(`${this.#runCount - this.failedCount} passed, ${failedCount} failed`)
    return failedCount === 0 ? 0 : 1
  }
}
