import type { Derived } from '../engine/outbox.js'
import { isRetryable, messageOf } from '../errors.js'
import { send } from '../http-request.js'
import type { Sink } from '../language/sink.js'
import type { SystemLog } from '../telemetry/system-log.js'
import type { PartitionService } from './partition-service.js'

type Told = Omit<Derived, 'sequence'>

interface DeliveryPorts {
  /** Where this node answers. */
  readonly url: string
  readonly systemLog: SystemLog
  readonly signal: AbortSignal
}

interface SinkState {
  isBusy: boolean
  repeatedAtMs: number
  problem: string | null
}

/** Events that go out together. */
const batchMax = 200
const timeoutMs = 5_000
/** Alertmanager takes an alert for over when it does not hear of it again for some minutes. */
const repeatMs = 60_000

/** Sends what a partition said to its sinks. The leader does it, and a replicated cursor says how far; a new leader repeats at
 *  most the last request of the old one, under the same ids. */
export class Deliveries {
  readonly #ports: DeliveryPorts
  readonly #sinks = new Map<string, SinkState>()

  constructor(ports: DeliveryPorts) {
    this.#ports = ports
  }

  /** Begins to send to each sink that is idle and has something to get, so that one which hangs delays no other. */
  async start(partition: PartitionService): Promise<void> {
    for (const { key, sink, backlog } of await partition.ask('sinks', null)) {
      const state = this.#sinks.get(key) ?? {
        isBusy: false,
        repeatedAtMs: -Infinity,
        problem: null,
      }
      this.#sinks.set(key, state)
      if (state.isBusy || (backlog === 0 && !isToRepeat(sink, state))) continue
      state.isBusy = true
      this.#serve(partition, { key, sink }, state)
        .catch((error: unknown) => this.#tell(key, state, error))
        .finally(() => (state.isBusy = false))
    }
  }

  async #serve(
    partition: PartitionService,
    { key, sink }: { key: string; sink: Sink },
    state: SinkState,
  ): Promise<void> {
    const { channel } = sink
    // A leader that still replays its log sees alerts, but not yet that they were delivered.
    await partition.catchUp()
    while (partition.leads) {
      if (isToRepeat(sink, state)) {
        await this.#send(sink, await partition.ask('ongoing', channel))
        state.repeatedAtMs = performance.now()
      }
      const events = await partition.ask('undelivered', { key, channel, limit: batchMax })
      await this.#send(sink, events)
      state.problem = null
      const last = events.at(-1)
      if (last !== undefined)
        await partition.propose('delivered', JSON.stringify([[key, last.sequence]]))
      if (events.length < batchMax) return
    }
  }

  async #send(sink: Sink, events: readonly Told[]): Promise<void> {
    const { url: own, signal } = this.#ports
    for (let from = 0; from < events.length; from += batchMax) {
      const { url, body, type } = requestOf(sink, events.slice(from, from + batchMax), own)
      const headers = { 'content-type': type }
      const { status } = await send(url, { method: 'POST', headers, body, signal, timeoutMs })
      if (status >= 300) throw new Error(`${new URL(url).origin} answered ${status}`)
    }
  }

  /** Says a problem once, however long it lasts. */
  #tell(key: string, state: SinkState, error: unknown): void {
    const message = `the sink ${key} does not take events, which wait for it: ${messageOf(error)}`
    if (state.problem === message || isRetryable(error) || this.#ports.signal.aborted) return
    state.problem = message
    this.#ports.systemLog.tell('delivery', message)
  }
}

const isToRepeat = ({ format }: Sink, { repeatedAtMs }: SinkState): boolean =>
  format === 'alertmanager' && performance.now() - repeatedAtMs >= repeatMs

interface SinkRequest {
  readonly url: string
  readonly type: string
  readonly body: string
}

/** @param own where this node answers, for links to the evidence. */
function requestOf({ format, url }: Sink, events: readonly Told[], own: string): SinkRequest {
  if (format === 'cloudevents') {
    const type = 'application/cloudevents-batch+json'
    return { url, type, body: JSON.stringify(events.map(({ event }) => event)) }
  }
  const alerts = JSON.stringify(events.map((derived) => toAlert(derived, own)))
  return {
    url: url.replace(/(\/api\/v2\/alerts)?\/*$/, '/api/v2/alerts'),
    type: 'application/json',
    body: alerts,
  }
}

/** The form that Alertmanager's second API takes. It answers 400 to an odd name and to an alert that ends before it starts, which
 *  would hold up every alert behind it; `since` is the end of a pane, and may lie in the future. */
function toAlert({ event, labels, since, bundle }: Told, own: string): object {
  const annotations = Object.entries(event.data).map(
    ([name, value]) =>
      [
        name.replaceAll(/^(?=\d|$)|\W/g, '_'),
        typeof value === 'string' ? value : JSON.stringify(value),
      ] as const,
  )
  return {
    labels: { ...labels, alertname: event.rule, bundle },
    annotations: Object.fromEntries(annotations),
    generatorURL: `${own}/v1/why/${event.id}`,
    startsAt: new Date(Math.min(since, Date.parse(event.time))).toISOString(),
    ...(event.status === 'resolved' ? { endsAt: event.time } : {}),
  }
}
