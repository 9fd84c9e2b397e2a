import type { Spread } from './statistics.js'
import { median, spread } from './statistics.js'
import type { LoadName, LoadSample } from './systems.js'

/** One line of a report: a load under either closed-loop clients or a fixed rate. */
export interface LoadPoint {
  readonly load: LoadName
  /** Closed-loop clients, or proposals in flight; null at a fixed rate. */
  readonly clients: number | null
  /** Scheduled requests per second; null in a closed loop. */
  readonly rate: number | null
}

/** One measurement of one system in one round. */
export interface Sample extends LoadSample {
  readonly system: string
  readonly loader: string
  readonly point: LoadPoint
  readonly round: number
  readonly otherCores: number
}

/** The figures of one system under one load, over all rounds. */
export interface ClusterFigures extends LoadPoint {
  readonly system: string
  readonly loader: string
  readonly operationsPerSecond: Spread
  readonly p50Us: Spread
  readonly p99Us: Spread
  readonly p999Us: Spread
  readonly serverCpuUs: Spread
  readonly serverBytes: Spread
  readonly megabytesPerSecond: Spread
  readonly fullCollectionsPerGib?: Spread
  readonly loopDelayMaxUs?: Spread
  readonly failed: number
  /** CPU cores that everything else on the machine used meanwhile. */
  readonly otherCores: Spread
  /** For puts, the same as `operationsPerSecond` and `serverCpuUs`. */
  readonly putsPerSecond?: Spread
  readonly serverCpuUsPerPut?: Spread
}

/** clustor compared with another system: medians of the ratios within each round. */
export interface ClusterRatio extends LoadPoint {
  /** `clustor`, or `inline` where that is compared with etcd too. */
  readonly system: string
  readonly against: string
  /** Above 1: clustor does more. */
  readonly operationsPerSecond: number
  /** Below 1: clustor answers sooner. */
  readonly p50: number
  readonly p99: number
  readonly p999: number
  readonly serverCpu: number
  readonly serverBytes: number
  /** For puts, the same as `operationsPerSecond`. */
  readonly putsPerSecond?: number
}

/** Reduces the samples of all rounds. Systems and loads keep the order of the first round. */
export function summarize(samples: readonly Sample[]): {
  figures: ClusterFigures[]
  ratios: ClusterRatio[]
} {
  const rounds = (system: string, point: LoadPoint): Sample[] =>
    samples.filter((sample) => sample.system === system && sample.point === point)
  const firsts = samples.filter(({ round }) => round === 0)
  return {
    figures: firsts.map((first) => figuresOf(first, rounds(first.system, first.point))),
    ratios: firsts.flatMap(({ system, point }) => {
      const own = rounds('clustor', point)
      if (system !== 'clustor') {
        const inline = system.startsWith('etcd') ? rounds('inline', point) : []
        return [own, inline]
          .filter((ours) => ours.length > 0)
          .map((ours) => ratioOf({ system, point }, ours, rounds(system, point)))
      }
      const raw = firsts.find((other) => isRawTwin(point, other.point))
      if (raw === undefined) return []
      return ratioOf({ system: 'propose', point }, own, rounds('clustor', raw.point))
    }),
  }
}

/** Typed commands are compared with raw proposals under the same load. */
const isRawTwin = (typed: LoadPoint, { load, clients, rate }: LoadPoint): boolean =>
  typed.load === 'command' && load === 'propose' && clients === typed.clients && rate === typed.rate

function figuresOf(first: Sample, samples: readonly Sample[]): ClusterFigures {
  const { system, loader, point } = first
  const of = (figure: keyof LoadSample | 'otherCores'): Spread =>
    spread(samples.map((sample) => sample[figure] ?? 0))
  const puts = { putsPerSecond: of('operationsPerSecond'), serverCpuUsPerPut: of('serverCpuUs') }
  return {
    system,
    loader,
    ...point,
    operationsPerSecond: of('operationsPerSecond'),
    p50Us: of('p50Us'),
    p99Us: of('p99Us'),
    p999Us: of('p999Us'),
    serverCpuUs: of('serverCpuUs'),
    serverBytes: of('serverBytes'),
    megabytesPerSecond: of('megabytesPerSecond'),
    ...('fullCollectionsPerGib' in first && { fullCollectionsPerGib: of('fullCollectionsPerGib') }),
    ...('loopDelayMaxUs' in first && { loopDelayMaxUs: of('loopDelayMaxUs') }),
    failed: samples.reduce((total, sample) => total + sample.failed, 0),
    otherCores: of('otherCores'),
    ...(point.load === 'put' ? puts : {}),
  }
}

function ratioOf(
  { system, point }: Pick<Sample, 'system' | 'point'>,
  own: readonly Sample[],
  other: readonly Sample[],
): ClusterRatio {
  const ratio = (
    figure: Exclude<keyof LoadSample, 'fullCollectionsPerGib' | 'loopDelayMaxUs'>,
  ): number =>
    median(
      own.flatMap((sample) => {
        const pair = other.find(({ round }) => round === sample.round)
        return pair === undefined || pair[figure] === 0 ? [] : [sample[figure] / pair[figure]]
      }),
    )
  return {
    system: own[0]?.system ?? 'clustor',
    against: system,
    ...point,
    operationsPerSecond: ratio('operationsPerSecond'),
    p50: ratio('p50Us'),
    p99: ratio('p99Us'),
    p999: ratio('p999Us'),
    serverCpu: ratio('serverCpuUs'),
    serverBytes: ratio('serverBytes'),
    ...(point.load === 'put' ? { putsPerSecond: ratio('operationsPerSecond') } : {}),
  }
}
