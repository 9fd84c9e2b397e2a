import type { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { noReplica } from '../../base/ids.js'
import type { ReplicaObserver, TimedBatch } from '../../replica/proposals/proposal-times.js'
import { Histogram, latencyBoundsMs } from '../../telemetry/histogram.js'
import type { Throttle } from '../../flow/throttle.js'
import type { QueueHolderFacts, RefusedWriteFacts, SlowWriteFacts } from '../../telemetry/facts.js'
import { replacementSentence } from '../../telemetry/event-reasons.js'
import { FailedWrites } from '../../telemetry/failed-writes.js'
import type { Logger } from '../../telemetry/logger.js'
import { RecentWrites } from '../../telemetry/recent-writes.js'
import type { Sample, Samples } from '../../telemetry/metrics.js'
import { slowSentence } from '../../telemetry/reasons.js'
import type { RecentEvents } from '../../telemetry/recent-events.js'

/** The stages of a write, and which time of a batch is theirs. */
const stages = { queue: 'queueMs', disk: 'diskMs', quorum: 'quorumMs', apply: 'applyMs' } as const
const stageNames = Object.keys(stages) as (keyof typeof stages)[]

/** A write that took longer than slowMs. */
interface SlowWrite extends SlowWriteFacts {
  readonly index: number
  /** On the clock of `performance.now`. */
  readonly atMs: number
  /** In how many different seconds writes were slow, since the last long pause between them. */
  readonly seconds: number
}

export interface WriteTelemetryOptions {
  readonly node: string
  readonly recentEvents?: RecentEvents
  readonly slowMs: number
  readonly logger: Logger | undefined
  readonly nameOf: (replica: ReplicaId) => string | null
  /** Undefined unless the partition is a database. */
  readonly holdersOf?: (partition: string) => readonly QueueHolderFacts[] | undefined
}

/** One sentence a second says enough of a disk that is slow for every write. */
const sentencePauseMs = 1_000
/** A slow write now and then is logged, but is no reason. */
const slowSecondsMin = 3
const slowPauseMsMax = 10_000

/** Counts and times the writes of all partitions that this node leads. */
export class WriteTelemetry {
  readonly #options: WriteTelemetryOptions
  readonly #commitMs = new Histogram(latencyBoundsMs)
  readonly #stageMs = new Map(stageNames.map((stage) => [stage, new Histogram(latencyBoundsMs)]))
  readonly #refusals = new Map<string, number>()
  readonly #recent = new Map<string, RecentWrites>()
  /** The newest slow write of each partition. */
  readonly #slow = new Map<string, SlowWrite>()
  /** The newest refusal for overload of each partition, and of each tenant that is over its rate there. */
  readonly #overloads = new Map<string, RefusedWriteFacts & { readonly atMs: number }>()
  readonly #failures = new Map<string, FailedWrites>()
  #answered = 0
  #unknown = 0
  #elections = 0

  constructor(options: WriteTelemetryOptions) {
    this.#options = options
  }

  /** Hears the replica of one partition. */
  observerOf(partition: string): ReplicaObserver {
    const failures = new FailedWrites()
    this.#failures.set(partition, failures)
    return {
      applied: (batch) => {
        this.#applied(partition, batch)
      },
      copied: (by, times) => {
        this.#recent.get(partition)?.addAnswer(by, times, performance.now())
      },
      answered: (count, isCommand) => {
        this.#answered += count
        // A short-lived client opens and closes a session around each failing write.
        if (isCommand) failures.succeeded()
      },
      refused: (error) => {
        this.#refused(partition, error)
        failures.failed(error, performance.now())
      },
      elected: ({ isFailover }) => {
        if (isFailover) this.#options.recentEvents?.add({ kind: 'election', partition })
        this.#elections += 1
      },
      replaced: (cause) => {
        const { node, logger, recentEvents } = this.#options
        recentEvents?.add({ kind: 'replacement', partition, name: cause })
        logger?.warn(
          { partition, cause },
          `${replacementSentence({ partition, name: cause }, node)}.`,
        )
      },
    }
  }

  /** Drops the samples of a partition that is gone. The node's totals keep its writes. */
  forget(partition: string): void {
    this.#recent.delete(partition)
    this.#slow.delete(partition)
    this.#failures.delete(partition)
    for (const [key, refused] of this.#overloads) {
      if (refused.partition === partition) this.#overloads.delete(key)
    }
  }

  /** The newest slow write, within the last milliseconds, of each partition whose writes are slow repeatedly. */
  slowWrites(withinMs: number): readonly SlowWriteFacts[] {
    const sinceMs = performance.now() - withinMs
    return [...this.#slow.values()]
      .filter(({ atMs, seconds }) => atMs >= sinceMs && seconds >= slowSecondsMin)
      .map(({ atMs: _, seconds: __, ...write }) => write)
  }

  /** How long the writes of a partition took lately. */
  recentOf(partition: string): RecentWrites | undefined {
    return this.#recent.get(partition)
  }

  failuresOf(partition: string): FailedWrites | undefined {
    return this.#failures.get(partition)
  }

  samples(): Samples {
    const refused = [...this.#refusals]
    const notApplied = refused.reduce((sum, [, count]) => sum + count, 0)
    return {
      clustor_raft_commit_latency_ms: [{ labels: {}, value: this.#commitMs }],
      clustor_proposal_stage_ms: [...this.#stageMs].map(([stage, value]) => ({
        labels: { stage },
        value,
      })),
      clustor_proposals_total: [
        outcome('applied', this.#answered),
        outcome('not-applied', notApplied),
        outcome('unknown', this.#unknown),
      ],
      clustor_refusals_total: refused.map(([reason, value]) => ({ labels: { reason }, value })),
      clustor_elections_total: [{ labels: {}, value: this.#elections }],
    }
  }

  /** Writes that were refused for overload within the last milliseconds. */
  refusedWrites(withinMs: number): readonly RefusedWriteFacts[] {
    const sinceMs = performance.now() - withinMs
    return [...this.#overloads.values()]
      .filter(({ atMs }) => atMs >= sinceMs)
      .map(({ atMs: _, ...refused }) => refused)
  }

  #refused(partition: string, { code, outcome: result, fields }: ClustorError): void {
    if (code === 'ERR_BUSY' && isThrottle(fields)) this.#noteOverload(partition, fields)
    if (result === 'unknown') this.#unknown += 1
    else this.#refusals.set(code, (this.#refusals.get(code) ?? 0) + 1)
  }

  #applied(partition: string, batch: TimedBatch): void {
    const recent = this.#recent.get(partition) ?? new RecentWrites()
    this.#recent.set(partition, recent)
    recent.add(batch, performance.now())
    const commitMs = batch.queueMs + batch.diskMs + batch.quorumMs
    this.#commitMs.observe(commitMs, batch.count)
    for (const [stage, histogram] of this.#stageMs) {
      histogram.observe(batch[stages[stage]], batch.count)
    }
    if (commitMs + batch.applyMs >= this.#options.slowMs) this.#noteSlow(partition, batch)
  }

  #noteOverload(partition: string, throttle: Throttle): void {
    const key =
      throttle.reason === 'TenantQuota' ? `${partition}/${throttle.tenant ?? ''}` : partition
    const atMs = performance.now()
    const { reason, waitingEntries, entriesPerSecond, tenant = null } = throttle
    const last = this.#overloads.get(key)
    const count = last !== undefined && atMs - last.atMs < spellMs ? last.count + 1 : 1
    const refused = { partition, count, reason, tenant, waitingEntries, entriesPerSecond, atMs }
    this.#overloads.set(key, { ...refused, pidShare: throttle.pidShare })
  }

  #noteSlow(partition: string, batch: TimedBatch): void {
    const last = this.#slow.get(partition)
    if (last !== undefined && performance.now() - last.atMs < sentencePauseMs) return
    const write = slowWrite(partition, batch, this.#options)
    const goesOn = last !== undefined && write.atMs - write.durationMs - last.atMs < slowPauseMsMax
    this.#slow.set(partition, { ...write, seconds: goesOn ? last.seconds + 1 : 1 })
    const { atMs: _, ...fields } = write
    this.#options.logger?.warn(fields, `${slowSentence(write)}.`)
  }
}

/** Refusals with more than this between them are told apart. */
const spellMs = 60_000

const isThrottle = (fields: object): fields is Throttle => 'entriesPerSecond' in fields

const outcome = (name: string, value: number): Sample => ({ labels: { outcome: name }, value })

function slowWrite(
  partition: string,
  batch: TimedBatch,
  { node, nameOf, holdersOf }: WriteTelemetryOptions,
): Omit<SlowWrite, 'seconds'> {
  const [stage] = stageNames.toSorted((a, b) => batch[stages[b]] - batch[stages[a]])
  const { quorumBy, quorumDiskMs, quorumMs, queueMs, diskMs, applyMs } = batch
  const byOther = stage === 'quorum' && quorumBy !== noReplica
  const holders = stage === 'queue' ? holdersOf?.(partition) : undefined
  return {
    partition,
    index: batch.lastIndex,
    durationMs: Math.round(queueMs + diskMs + quorumMs + applyMs),
    stage: stage ?? 'queue',
    stageMs: Math.round(batch[stages[stage ?? 'queue']]),
    node: byOther ? (nameOf(quorumBy) ?? `replica ${quorumBy}`) : node,
    isDisk: stage === 'disk' || (byOther && quorumDiskMs > quorumMs / 2),
    ...(holders && { holders }),
    atMs: performance.now(),
  }
}
