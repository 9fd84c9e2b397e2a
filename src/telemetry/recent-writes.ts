/** How long a batch of writes took, stage by stage. */
export interface StageTimes {
  readonly queueMs: number
  readonly diskMs: number
  readonly quorumMs: number
  readonly applyMs: number
}

/** Median and 99th percentile. */
export interface Latency {
  readonly medianMs: number
  readonly p99Ms: number
}

/** Latencies by stage, and of the write as a whole. */
export type StageLatencies = Readonly<
  Record<'queue' | 'disk' | 'quorum' | 'apply' | 'write', Latency>
>

/** A follower's answer to an append: how long its disk took, and how long the leader waited for the answer. */
interface AnswerTimes {
  readonly diskMs: number
  readonly heardMs: number
}

const samplesMax = 512
const windowMs = 10_000

/** The newest batches of a partition, of at most ten seconds: enough for a median, whatever the rate. */
export class RecentWrites {
  readonly #batches = new Samples<StageTimes>()
  readonly #answers = new Map<number, Samples<AnswerTimes>>()

  add(times: StageTimes, atMs: number): void {
    this.#batches.add(times, atMs)
  }

  addAnswer(replica: number, times: AnswerTimes, atMs: number): void {
    const answers = this.#answers.get(replica) ?? new Samples()
    this.#answers.set(replica, answers)
    answers.add(times, atMs)
  }

  /** @returns null when nothing was written lately. */
  latencies(nowMs: number): StageLatencies | null {
    const recent = this.#batches.recent(nowMs)
    if (recent.length === 0) return null
    const of = (pick: (times: StageTimes) => number): Latency => latencyOf(recent.map(pick))
    return {
      queue: of(({ queueMs }) => queueMs),
      disk: of(({ diskMs }) => diskMs),
      quorum: of(({ quorumMs }) => quorumMs),
      apply: of(({ applyMs }) => applyMs),
      write: of(({ queueMs, diskMs, quorumMs, applyMs }) => queueMs + diskMs + quorumMs + applyMs),
    }
  }

  /** @returns null when the replica has not answered lately. */
  medianAnswer(replica: number, nowMs: number): AnswerTimes | null {
    const recent = this.#answers.get(replica)?.recent(nowMs) ?? []
    if (recent.length === 0) return null
    return {
      diskMs: latencyOf(recent.map(({ diskMs }) => diskMs)).medianMs,
      heardMs: latencyOf(recent.map(({ heardMs }) => heardMs)).medianMs,
    }
  }
}

/** A ring of the newest values. */
class Samples<Value> {
  readonly #values: Value[] = []
  readonly #timesMs: number[] = []
  #next = 0

  add(value: Value, atMs: number): void {
    this.#values[this.#next] = value
    this.#timesMs[this.#next] = atMs
    this.#next = (this.#next + 1) % samplesMax
  }

  recent(nowMs: number): Value[] {
    return this.#values.filter((_, at) => nowMs - (this.#timesMs[at] ?? 0) <= windowMs)
  }
}

/** To the microsecond: more digits would only make reports longer. */
function latencyOf(valuesMs: readonly number[]): Latency {
  const sorted = new Float64Array(valuesMs).sort()
  const at = (part: number): number =>
    Math.round((sorted[Math.floor((sorted.length - 1) * part)] ?? 0) * 1_000) / 1_000
  return { medianMs: at(0.5), p99Ms: at(0.99) }
}
