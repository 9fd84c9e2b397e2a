import { Histogram } from 'prom-client'
import type { Ended, Ran } from '../sandbox/protocol.js'
import { Latency, Rate } from './latency.js'

/** What this node measures of its agents' work. */
export class Measures {
  /** From a message being applied here to the next batch of its agent's turns beginning. */
  readonly routing = new Latency()
  /** How long turns take. */
  readonly processing = new Latency()
  /** How long a sandbox takes until its first turn ends or makes a call. */
  readonly startup = new Latency()
  readonly received = new Rate()
  readonly handled = new Rate()
  readonly turnSeconds = new Histogram({
    name: 'caxton_turn_seconds',
    help: 'Time that turns take on this node.',
    buckets: [0.0001, 0.001, 0.01, 0.1, 1, 5, 30],
    registers: [],
  })
  crashes = 0
  readonly #agents = new Map<string, Latency>()
  readonly #arrived = new Map<string, number>()
  readonly #timer = setInterval(() => {
    this.received.sample()
    this.handled.sample()
  }, 1_000).unref()

  arrived(agent: string): void {
    this.received.add()
    if (!this.#arrived.has(agent)) this.#arrived.set(agent, performance.now())
  }

  begun(agent: string): void {
    const at = this.#arrived.get(agent)
    this.#arrived.delete(agent)
    if (at !== undefined) this.routing.record(performance.now() - at)
  }

  /** @param startup what a new sandbox did first, if the turn had one. */
  ended(agent: string, turn: Ended, startup: Ran | undefined): void {
    this.handled.add()
    this.turnSeconds.observe(turn.tookMs / 1_000)
    if (turn.kind === 'failed') this.crashes += 1
    if (startup !== undefined) this.startup.record(startup.tookMs)
    if (startup === undefined || startup.kind === 'waiting') this.processing.record(turn.tookMs)
    const latency = this.#agents.get(agent) ?? new Latency()
    this.#agents.set(agent, latency)
    latency.record(turn.tookMs)
  }

  /** Of one agent's turns here. */
  of(agent: string): ReturnType<Latency['read']> {
    return this.#agents.get(agent)?.read() ?? null
  }

  forget(agent: string): void {
    this.#agents.delete(agent)
    this.#arrived.delete(agent)
  }

  close(): void {
    clearInterval(this.#timer)
  }
}
