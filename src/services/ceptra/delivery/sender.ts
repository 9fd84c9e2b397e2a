import type { Receipt } from '../engine/outbox.js'
import { messageOf } from '../errors.js'
import type { PartitionService } from '../partition/partition-service.js'
import type { MessageContext, Notice } from './messages.js'
import { pack } from './messages.js'
import type { Outcome } from './post.js'
import { post } from './post.js'
import type { SinkWork } from './queries.js'
import type { SecretFiles } from './secret-files.js'

/** A receiver's answer that the log does not have yet. */
export interface UnrecordedAnswer {
  /** Those of the events in the request. */
  readonly sequences: readonly number[]
  readonly receipt: Receipt
}

/** What a sender needs of its node. */
export interface SenderPorts extends Pick<MessageContext, 'nodeUrl' | 'partition'> {
  readonly secrets: SecretFiles
  /** By the key of the sink. They outlast a sender, because a full disk may also end the node's leadership. */
  readonly unrecorded: Map<string, UnrecordedAnswer>
  readonly signal: AbortSignal
  readonly log: (message: string) => void
}

/** Events that go out together. */
const batchMax = 200
/** Alertmanager resolves an alert that it does not hear of again for some minutes. */
const repeatMs = 60_000
const backoffMsMin = 1_000
/** A receiver that is back gets its alerts within this time. */
const backoffMsMax = 10_000

/** Sends the events of one partition to one sink, in order, one request at a time. */
export class Sender {
  readonly #key: string
  readonly #context: MessageContext
  readonly #ports: SenderPorts
  /** Halved by each request that does not succeed, and doubled by each that does: that isolates a refused event. */
  #countMax = batchMax
  /** Half of the last batch that was too large. */
  #bytesMax = Infinity
  #failureCount = 0
  #retryAtMs = -Infinity
  #repeatedAtMs = -Infinity
  #logged: string | null = null

  constructor({ key, sink, isGated }: SinkWork, ports: SenderPorts) {
    this.#key = key
    this.#context = { sink, isGated, nodeUrl: ports.nodeUrl, partition: ports.partition }
    this.#ports = ports
  }

  isDue({ backlog }: SinkWork): boolean {
    return performance.now() >= this.#retryAtMs && (backlog > 0 || this.#isRepeatDue)
  }

  /** Sends until nothing waits, a request fails, or `isWanted` turns false. */
  async run(partition: PartitionService, isWanted: () => boolean): Promise<void> {
    const key = this.#key
    const { channel } = this.#context.sink
    // A leader that still replays its log sees alerts, but not yet that they were delivered.
    await partition.catchUp()
    while (isWanted()) {
      if (this.#isRepeatDue && !(await this.#repeat(partition))) return
      await this.#recordAgain(partition)
      const limit = this.#context.sink.mode === 'structured' ? 1 : this.#countMax
      const events = await partition.ask('pending', { key, channel, limit })
      if (events.length === 0) return
      const { outcome, count } = await this.#attempt(events)
      const sequences = events.slice(0, count).map(({ sequence }) => sequence)
      const last = sequences.at(-1) ?? 0
      if (outcome.kind === 'accepted')
        await this.#recordAnswer(partition, { sequences, receipt: [key, last] })
      else if (outcome.kind === 'refused' && count > 1) continue
      else if (outcome.kind === 'refused' && this.#context.isGated) {
        const receipt = [key, last, { problem: outcome.reason, isRefusal: true }] as const
        await this.#recordAnswer(partition, { sequences, receipt })
        this.#log(`the sink ${key} refused an alert, which is set aside: ${outcome.reason}`)
      } else return this.#backOff(partition, outcome)
    }
  }

  get #isRepeatDue(): boolean {
    const { format } = this.#context.sink
    return format === 'alertmanager' && performance.now() - this.#repeatedAtMs >= repeatMs
  }

  /** Sends the firing alerts again. One that is refused is skipped: its first delivery records that. @returns false on a failure. */
  async #repeat(partition: PartitionService): Promise<boolean> {
    const alerts = await partition.ask('firing', this.#key)
    for (let from = 0; from < alerts.length;) {
      const { outcome, count } = await this.#attempt(alerts.slice(from, from + this.#countMax))
      if (outcome.kind === 'failed') return this.#backOff(partition, outcome).then(() => false)
      if (outcome.kind === 'accepted' || count === 1) from += count
    }
    this.#repeatedAtMs = performance.now()
    if (this.#failureCount === 0 && this.#problemIn(partition) !== null && alerts.length > 0)
      await this.#record(partition, [this.#key, 0])
    return true
  }

  /** Sends the first of the events, and adapts the size of the next request. */
  async #attempt(notices: readonly Notice[]): Promise<{ outcome: Outcome; count: number }> {
    const { secrets, signal } = this.#ports
    const endpoint = await secrets.endpointOf(this.#context.sink).catch(messageOf)
    if (typeof endpoint === 'string')
      return { outcome: { kind: 'failed', reason: endpoint, retryAfterMs: null }, count: 0 }
    const message = pack(notices, this.#context, { url: endpoint.url, bytesMax: this.#bytesMax })
    const { count } = message
    const outcome = await post(endpoint, message, signal)
    if (outcome.kind !== 'failed') this.#failureCount = 0
    if (outcome.kind === 'refused' && outcome.isTooLarge && count > 1)
      this.#bytesMax = Buffer.byteLength(message.body) / 2
    if (outcome.kind === 'accepted') this.#countMax = Math.min(batchMax, 2 * this.#countMax)
    // Some receivers hang up on a large body, or time out, instead of answering 413. One that limits the rate needs full batches.
    else if (outcome.kind === 'refused' || outcome.retryAfterMs === null)
      this.#countMax = Math.ceil(count / 2)
    return { outcome, count }
  }

  async #backOff(
    partition: PartitionService,
    outcome: Exclude<Outcome, { kind: 'accepted' }>,
  ): Promise<void> {
    if (this.#ports.signal.aborted) return
    const backoffMs = Math.min(backoffMsMax, backoffMsMin * 2 ** this.#failureCount++)
    const askedMs = outcome.kind === 'failed' ? (outcome.retryAfterMs ?? 0) : 0
    this.#retryAtMs = performance.now() + Math.max(backoffMs, askedMs)
    const { reason: problem } = outcome
    this.#log(`the sink ${this.#key} does not take events, which wait for it: ${problem}`)
    if (this.#context.isGated && this.#problemIn(partition) !== problem)
      await this.#record(partition, [this.#key, 0, { problem }])
  }

  #problemIn({ view }: PartitionService): string | null {
    return view.sinks.find(({ key }) => key === this.#key)?.problem ?? null
  }

  /** Keeps an answer until the log has it, so that a log which takes no entries does not cause the request to be repeated. */
  async #recordAnswer(partition: PartitionService, answer: UnrecordedAnswer): Promise<void> {
    const { unrecorded } = this.#ports
    unrecorded.set(this.#key, answer)
    await this.#record(partition, answer.receipt)
    unrecorded.delete(this.#key)
  }

  /** Records a kept answer, unless another leader or another version has changed the start of the sink's backlog. */
  async #recordAgain(partition: PartitionService): Promise<void> {
    const key = this.#key
    const answer = this.#ports.unrecorded.get(key)
    if (answer === undefined) return
    const { channel } = this.#context.sink
    const events = await partition.ask('pending', { key, channel, limit: answer.sequences.length })
    const isCurrent = answer.sequences.every((sequence, at) => events[at]?.sequence === sequence)
    if (isCurrent) await this.#recordAnswer(partition, answer)
    else this.#ports.unrecorded.delete(key)
  }

  async #record(partition: PartitionService, receipt: Receipt): Promise<void> {
    if (receipt[2] === undefined) this.#logged = null
    await partition.propose('delivered', JSON.stringify([receipt]))
  }

  /** Logs a problem once, however long it lasts. */
  #log(message: string): void {
    if (this.#logged !== message) this.#ports.log(message)
    this.#logged = message
  }
}
