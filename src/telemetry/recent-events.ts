/** Things that are over before anybody asks: stalls, slow calls, elections and failed timers. */
import { messageOf } from '../base/errors.js'
import type { ClustorError } from '../base/errors.js'
import type { EventFacts, EventKind } from './facts.js'

export interface NodeEvent extends Pick<
  EventFacts,
  'kind' | 'partition' | 'name' | 'error' | 'statement'
> {
  readonly durationMs?: number
}

type TimedEvent = NodeEvent & { readonly endMs: number }

/** For how long an event counts as recent. A failed timer does not come back, so it stays longer. */
const recentMs: Readonly<Record<EventKind, number>> = {
  stall: 60_000,
  'slow-call': 60_000,
  election: 60_000,
  replacement: 60_000,
  timer: 3_600_000,
}
/** Of each kind. */
const eventsMax = 500
const groupsMax = 10
const errorLengthMax = 500

export class RecentEvents {
  readonly #events = new Map<EventKind, TimedEvent[]>()
  #listener: (event: EventFacts) => void = () => undefined

  /** Hears of each event by itself. */
  listen(listener: (event: EventFacts) => void): void {
    this.#listener = listener
  }

  /** An event has just ended. A stall that slow calls account for is dropped. */
  add(event: NodeEvent): void {
    const { kind, durationMs = 0 } = event
    const endMs = performance.now()
    if (kind === 'stall' && this.#callMsSince(endMs - durationMs) >= durationMs / 2) return
    const events = this.#events.get(kind) ?? []
    if (events.push({ ...event, endMs }) > eventsMax) events.shift()
    this.#events.set(kind, events)
    this.#listener(combine(undefined, event))
  }

  /** Keeps a problem that leaves no lasting state for a reason to find. */
  addProblem({ code, fields, cause }: ClustorError): void {
    if (code !== 'ERR_TIMER_FAILED') return
    const error = messageOf(cause).slice(0, errorLengthMax)
    this.add({
      kind: 'timer',
      partition: String(fields['partition']),
      name: String(fields['name']),
      error,
    })
  }

  /** Of each kind, the worst come first. */
  facts(): EventFacts[] {
    const nowMs = performance.now()
    return [...this.#events].flatMap(([kind, events]) => {
      const groups = new Map<string, EventFacts>()
      for (const { endMs, ...event } of events) {
        const key = `${event.partition} ${event.name}`
        if (nowMs - endMs < recentMs[kind]) groups.set(key, combine(groups.get(key), event))
      }
      return [...groups.values()]
        .sort((a, b) => b.totalMs - a.totalMs || b.count - a.count)
        .slice(0, groupsMax)
    })
  }

  #callMsSince(sinceMs: number): number {
    return (this.#events.get('slow-call') ?? [])
      .filter(({ endMs }) => endMs >= sinceMs)
      .reduce((sum, { durationMs = 0 }) => sum + durationMs, 0)
  }
}

const combine = (
  earlier: EventFacts | undefined,
  { durationMs = 0, ...event }: NodeEvent,
): EventFacts => ({
  ...event,
  count: (earlier?.count ?? 0) + 1,
  longestMs: Math.max(earlier?.longestMs ?? 0, durationMs),
  totalMs: (earlier?.totalMs ?? 0) + durationMs,
})
