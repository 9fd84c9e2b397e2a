import { median, spread, type Spread } from '../cluster/statistics.js'
import { readLoads, type ReadFigures, type ReadLoad } from './loads.js'

/** One slice. A list of them is in the order of the rounds. */
export interface ReadSample extends ReadFigures {
  readonly system: string
  readonly load: ReadLoad
}

/** The figures of one system and load over all rounds. */
export interface ReadRow {
  readonly system: string
  readonly load: ReadLoad
  readonly entriesPerSecond: Spread
  readonly cpuUs: Spread
  readonly readAmplification: number | null
}

/** The CPU time of this build's log ÷ that of another system, within each round. */
export interface ReadRatio {
  readonly system: string
  readonly against: string
  readonly load: ReadLoad
  readonly cpu: Spread
}

export function rowsOf(samples: readonly ReadSample[]): ReadRow[] {
  return seriesOf(samples).map(({ system, load, rounds }) => {
    const amplifications = rounds.flatMap(({ readAmplification }) => readAmplification ?? [])
    return {
      system,
      load,
      entriesPerSecond: spread(rounds.map(({ entriesPerSecond }) => entriesPerSecond)),
      cpuUs: spread(rounds.map(({ cpuUs }) => cpuUs)),
      readAmplification: amplifications.length === 0 ? null : median(amplifications),
    }
  })
}

export function ratiosOf(samples: readonly ReadSample[]): ReadRatio[] {
  const all = seriesOf(samples)
  return all.flatMap((own) =>
    all
      .filter((other) => other.load === own.load && isCompared(own.system, other.system))
      .map((other) => ({
        system: own.system,
        against: other.system,
        load: own.load,
        cpu: spread(
          own.rounds.map(({ cpuUs }, round) => cpuUs / (other.rounds[round]?.cpuUs ?? NaN)),
        ),
      })),
  )
}

/** Each log of this build is compared with the other stores, and with the baseline's log of its own kind. */
function isCompared(system: string, other: string): boolean {
  if (!system.startsWith('clustor') || other.startsWith('clustor')) return false
  return !other.startsWith('baseline') || other === system.replace('clustor', 'baseline')
}

interface Series {
  readonly system: string
  readonly load: ReadLoad
  readonly rounds: readonly ReadFigures[]
}

function seriesOf(samples: readonly ReadSample[]): Series[] {
  return readLoads.flatMap((load) => {
    const ofLoad = samples.filter((sample) => sample.load === load)
    return [...new Set(ofLoad.map(({ system }) => system))].map((system) => ({
      system,
      load,
      rounds: ofLoad.filter((sample) => sample.system === system),
    }))
  })
}
