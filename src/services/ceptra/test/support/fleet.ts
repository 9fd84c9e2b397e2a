import type { DerivedEvent } from '../../engine/outbox.js'
import type { EventsAnswer } from '../../engine/partition.js'
import { at, LiveEngine, startMs } from './rules.js'

/** A partition whose leader's clock starts at `startMs` and runs with its ticks, and hosts that are its senders. */
export class Fleet extends LiveEngine {
  constructor(text: string, flags?: object) {
    super(text, flags)
    this.leaderMs = startMs
  }

  /** The leader's time, in seconds since `startMs`. */
  get now(): number {
    return (this.leaderMs - startMs) / 1_000
  }

  /** Sends events of one host in one request. */
  sendFrom(host: string, seconds: readonly number[], fields: object = {}): EventsAnswer {
    return this.send(seconds.map((second) => at(second, { source: host, host, ...fields })))
  }

  /** Lets seconds pass, in each of which every host sends an event that is so many seconds old. */
  run(seconds: number, delays: Readonly<Record<string, number>> = {}): void {
    for (let second = 0; second < seconds; second++) {
      for (const [host, delay] of Object.entries(delays)) this.sendFrom(host, [this.now - delay])
      this.leaderMs += 1_000
      this.apply('tick', '1000')
    }
  }

  /** Stops the partition for a time. */
  stop(seconds: number): void {
    this.leaderMs += seconds * 1_000
    this.apply('tick', '0')
  }

  /** The alerts that have fired, each as `rule host`. */
  get pages(): string[] {
    const firing = this.said.filter(({ status }) => status === 'firing')
    return firing.map((event) => `${event.rule} ${hostOf(event)}`)
  }
}

export const hostOf = ({ data }: DerivedEvent): string =>
  (data['labels'] as Record<string, string> | undefined)?.['host'] ?? ''

/** From one number up to, but without, another. */
export const range = (from: number, to: number, step = 1): number[] =>
  Array.from({ length: Math.ceil((to - from) / step) }, (_, position) => from + position * step)
