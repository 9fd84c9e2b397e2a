/** The alerts of a sequence, as its manual describes them. The oracle keeps no runs: it searches the earlier events for each match. */

/** An event of one lane. */
export interface LaneEvent {
  /** Its position, and its time in seconds. */
  readonly n: number
  readonly kind: string
  readonly key: number
  readonly v: number
}

interface ModelCondition {
  readonly kind: string
  /** The step whose `key` the event must have. */
  readonly sameKeyAs?: number
  /** The step whose `v` the event must exceed. */
  readonly above?: number
}

interface ModelStep extends ModelCondition {
  readonly isNext?: boolean
  readonly notBefore?: ModelCondition
}

export interface ModelSequence {
  readonly withinSeconds: number
  readonly steps: readonly ModelStep[]
  readonly notAfter?: ModelCondition
}

type Run = readonly LaneEvent[]

/** The rule for a sequence. Its payload field `events` lists the positions of a match's events. */
export function ruleOf({ withinSeconds, steps, notAfter }: ModelSequence): string {
  const sourceOf = ({ kind, sameKeyAs, above }: ModelCondition): string =>
    JSON.stringify(
      [
        `payload.kind == "${kind}"`,
        ...(sameKeyAs === undefined ? [] : [`payload.key == steps.s${sameKeyAs}.payload.key`]),
        ...(above === undefined ? [] : [`payload.v > steps.s${above}.payload.v`]),
      ].join(' && '),
    )
  const not = (condition?: ModelCondition): string[] =>
    condition === undefined ? [] : [`{not: ${sourceOf(condition)}}`]
  const items = steps.flatMap((step, at) => [
    ...not(step.notBefore),
    `{name: s${at}, when: ${sourceOf(step)}, next: ${step.isNext === true}}`,
  ])
  const events = steps.map((_, at) => `steps.s${at}.payload.n`).join()
  return `name: r, by: [host], sequence: {within: ${withinSeconds}s, steps: [${[...items, ...not(notAfter)].join()}]}, emit: {payload: {events: '[${events}]'}}`
}

const meets = (event: LaneEvent, condition: ModelCondition | undefined, run: Run): boolean =>
  event.kind === condition?.kind &&
  (condition.sameKeyAs === undefined || event.key === run[condition.sameKeyAs]?.key) &&
  (condition.above === undefined || event.v > (run[condition.above]?.v ?? Infinity))

/** The matches in the order of their last events. */
function matchesOf(sequence: ModelSequence, events: readonly LaneEvent[]): Run[] {
  const { withinSeconds, steps, notAfter } = sequence
  const overlaps = [...steps, ...steps.map(({ notBefore }) => notBefore), notAfter].some(
    (each) => (each?.sameKeyAs ?? each?.above) !== undefined,
  )
  const used = new Set<LaneEvent>()
  /** The last event of a match can only begin the next one. */
  const ended = new Set<LaneEvent>()
  const complete = (run: Run, last: LaneEvent): Run | undefined => {
    const [step, previous] = [steps[run.length], run.at(-1) as LaneEvent]
    if (step === undefined) return previous === last ? run : undefined
    for (let n = previous.n + 1; n <= last.n; n++) {
      const event = events[n] as LaneEvent
      const fits = meets(event, step, run) && !used.has(event) && !ended.has(event)
      const match = fits ? complete([...run, event], last) : undefined
      if (match !== undefined) return match
      if (step.isNext === true || meets(event, step.notBefore, run)) break
    }
    return undefined
  }
  let from = 0
  return events.flatMap((last) => {
    const lastStep = steps.at(-1)
    if (last.kind !== lastStep?.kind) return []
    for (let n = last.n; n >= Math.max(from, last.n - withinSeconds); n--) {
      const first = events[n] as LaneEvent
      if (used.has(first) || !meets(first, steps[0], [])) continue
      if (lastStep.sameKeyAs === 0 && first.key !== last.key) continue
      const match = complete([first], last)
      if (match === undefined) continue
      for (const event of match.slice(0, -1)) used.add(event)
      ended.add(last)
      if (!overlaps) from = last.n
      return [match]
    }
    return []
  })
}

/** For each alert, the positions of its events. */
export function alertsOf(sequence: ModelSequence, events: readonly LaneEvent[]): string[] {
  const isForbidden = (match: Run): boolean =>
    events
      .slice((match.at(-1)?.n ?? 0) + 1, (match[0]?.n ?? 0) + sequence.withinSeconds + 1)
      .some((event) => meets(event, sequence.notAfter, match))
  return matchesOf(sequence, events)
    .filter((match) => !isForbidden(match))
    .map((match) => match.map(({ n }) => n).join())
    .sort()
}

/** How many sequences have begun before a time, and have not ended by it. */
export function openCountAt(
  sequence: ModelSequence,
  events: readonly LaneEvent[],
  seconds: number,
): number {
  const past = events.slice(0, seconds)
  const { steps, notAfter, withinSeconds } = sequence
  const matched = new Set(notAfter === undefined ? matchesOf(sequence, past).flat() : [])
  const isForbidden = (first: LaneEvent): boolean =>
    past.slice(first.n + 1).some((event) => meets(event, notAfter, [first]))
  return past
    .slice(-withinSeconds)
    .filter((first) => meets(first, steps[0], []) && !matched.has(first) && !isForbidden(first))
    .length
}
