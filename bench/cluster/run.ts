import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { RunContext } from '../flags.js'
import { makeWorkDirectory } from '../work-directory.js'
import type { ClusterFigures, ClusterRatio, LoadPoint, Sample } from './figures.js'
import { summarize } from './figures.js'
import { OthersMeter } from './processes.js'
import type { Machine } from './machine.js'
import { describeMachine } from './machine.js'
import type { NodeSettings, SystemName } from './start-system.js'
import { flagsOf, startSystem } from './start-system.js'
import type { LoadName } from './systems.js'
import { isEmbedded } from './systems.js'

/** What to measure. */
export interface ClusterBench extends RunContext {
  readonly loads: readonly LoadName[]
  /** Each load runs in a closed loop with each of these client counts, and in an open loop at each of the rates. */
  readonly clients: readonly number[]
  readonly rates: readonly number[]
  readonly payloadBytes: number
  readonly rounds: number
  /** Measured time of each load, after a second of warm-up. */
  readonly seconds: number
  /** Every system is loaded for this long first. In its first ten seconds under load a node spends up to a third of its processor
   *  time on compiling its code. */
  readonly warmUpSeconds: number
  readonly connections: number
  readonly node: NodeSettings
  readonly against: readonly Exclude<SystemName, 'clustor'>[]
}

/** The whole measurement, as `--json` prints it. */
export interface ClusterReport {
  readonly benchmark: 'cluster'
  readonly machine: Machine
  readonly settings: {
    readonly nodes: 3
    readonly payloadBytes: number
    readonly rounds: number
    readonly seconds: number
    readonly warmUpSeconds: number
    readonly connections: number
    readonly nodeFlags: readonly string[]
    readonly tls: boolean
  }
  readonly figures: readonly ClusterFigures[]
  readonly ratios: readonly ClusterRatio[]
}

/** One start of a system, and the loads that it serves. */
interface Stage {
  readonly name: SystemName
  readonly embedded: boolean
  readonly points: readonly LoadPoint[]
}

/** Clients of the warm-up, and callers that an open loop spreads its requests over. */
const defaultClients = 64

/** Measures three node processes, and the systems to compare with, in interleaved rounds: only ratios within a round
 *  hold on a machine whose speed drifts. Each system has the machine to itself while it is measured. */
export async function benchCluster(bench: ClusterBench): Promise<ClusterReport> {
  const directory = await makeWorkDirectory(bench.directory)
  try {
    const samples: Sample[] = []
    const stages = stagesOf(bench)
    for (let round = 0; round < bench.rounds; round += 1) {
      // Every other round runs in the opposite order, so that no system always has the warm machine.
      for (const stage of round % 2 === 0 ? stages : stages.toReversed()) {
        samples.push(...(await measure(stage, round, directory, bench)))
      }
    }
    const { payloadBytes, rounds, seconds, warmUpSeconds, connections, node } = bench
    const load = { payloadBytes, rounds, seconds, warmUpSeconds, connections }
    return {
      benchmark: 'cluster',
      machine: describeMachine(directory),
      settings: { nodes: 3, ...load, nodeFlags: flagsOf(node), tls: node.tls },
      ...summarize(samples),
    }
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

function stagesOf({ loads, clients, rates, against }: ClusterBench): Stage[] {
  const points = loads.flatMap((load): LoadPoint[] => [
    ...[...new Set(clients)].map((count) => ({ load, clients: count, rate: null })),
    ...[...new Set(rates)].map((rate) => ({ load, clients: null, rate })),
  ])
  const names: SystemName[] = ['clustor', ...against]
  const remote = points.filter(({ load }) => !isEmbedded(load))
  const local = points.filter(({ load }) => isEmbedded(load))
  return [
    // The generator for etcd repeats one prepared request, so it cannot make new keys.
    ...names.map((name) => ({
      name,
      embedded: false,
      points: remote.filter(({ load }) => name !== 'etcd' || load !== 'insert'),
    })),
    ...names
      .filter((name) => name !== 'etcd')
      .map((name) => ({ name, embedded: true, points: local })),
  ].filter((stage) => stage.points.length > 0)
}

async function measure(
  { name, embedded, points }: Stage,
  round: number,
  parent: string,
  bench: ClusterBench,
): Promise<Sample[]> {
  const { node, connections, seconds, payloadBytes, signal } = bench
  const directory = join(parent, `${name}-${round}`)
  const system = await startSystem({ name, embedded, directory, node, connections }, signal)
  const place = `round ${round + 1} of ${bench.rounds}: ${system.name}`
  const samples: Sample[] = []
  try {
    for (const point of points) {
      const { load, clients, rate } = point
      if (samples.at(-1)?.point.load !== load) {
        bench.onProgress(`${place}, ${load}, warming up`)
        const warmUp = { load, clients: defaultClients, seconds: bench.warmUpSeconds, payloadBytes }
        await system.load(warmUp, signal)
      }
      bench.onProgress(`${place}, ${load}, ${rate === null ? `${clients} clients` : `${rate}/s`}`)
      const shape = { load, clients: clients ?? defaultClients, rate, seconds, payloadBytes }
      const others = new OthersMeter(system.pids)
      const sample = await system.load(shape, signal)
      const source = { system: system.name, loader: system.loaderOf(shape) }
      samples.push({ ...sample, ...source, point, round, otherCores: others.cores() })
    }
  } finally {
    await system.stop()
  }
  return samples
}
