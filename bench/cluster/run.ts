import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { RunContext } from '../flags.js'
import { makeWorkDirectory } from '../work-directory.js'
import { defaultKeyCount } from './clustor.js'
import type { HostSettings } from './embedded-member.js'
import type { ClusterFigures, ClusterRatio, LoadPoint, Sample } from './figures.js'
import { summarize } from './figures.js'
import { OthersMeter } from './processes.js'
import type { Machine } from './machine.js'
import { describeMachine } from './machine.js'
import type { NodeSettings, SystemName } from './start-system.js'
import { flagsOf, startSystem } from './start-system.js'
import type { LoadedSystem, LoadName } from './systems.js'
import { isEmbedded, isForEtcd, largeValueBytesMin } from './systems.js'

/** What to measure. */
export interface ClusterBench extends RunContext {
  readonly loads: readonly LoadName[]
  /** Each load runs in a closed loop with each of these client counts, and in an open loop at each of the rates. */
  readonly clients: readonly number[]
  readonly rates: readonly number[]
  readonly payloadBytes: number
  readonly rounds: number
  /** Measured time of each slice. */
  readonly seconds: number
  /** The new nodes get no load for this long, during which V8 shrinks their heaps. */
  readonly idleSeconds: number
  /** clustor runs each load for this long first, so that V8 has compiled its code. */
  readonly warmUpSeconds: number
  readonly connections: number
  readonly node: NodeSettings
  readonly host: HostSettings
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
    readonly idleSeconds: number
    readonly warmUpSeconds: number
    readonly connections: number
    readonly nodeFlags: readonly string[]
    readonly tls: boolean
    readonly keyCount: number
    readonly host: HostSettings
  }
  readonly figures: readonly ClusterFigures[]
  readonly ratios: readonly ClusterRatio[]
}

/** Clients of the warm-up, and callers that an open loop spreads its requests over. */
const defaultClients = 64

/** Measures three node processes and the systems to compare with. All keep running and are loaded in turn, in short slices: only
 *  ratios of neighbouring slices hold on a machine whose speed drifts. */
export async function benchCluster(bench: ClusterBench): Promise<ClusterReport> {
  const directory = await makeWorkDirectory(bench.directory)
  try {
    const loads = [...new Set(bench.loads)]
    const steady = loads.filter((load) => load !== 'first')
    const remote = steady.filter((load) => !isEmbedded(load))
    const samples = [
      ...(loads.includes('first') ? await measureFirstPuts(directory, bench) : []),
      ...(await measureInSlices(remote, directory, bench)),
      ...(await measureInSlices(steady.filter(isEmbedded), directory, bench)),
    ]
    const { payloadBytes, rounds, seconds, idleSeconds, warmUpSeconds, connections } = bench
    const load = { payloadBytes, rounds, seconds, idleSeconds, warmUpSeconds, connections }
    const { node, host } = bench
    return {
      benchmark: 'cluster',
      machine: describeMachine(directory),
      settings: {
        nodes: 3,
        ...load,
        nodeFlags: flagsOf(node),
        tls: node.tls,
        keyCount: keyCountOf(bench),
        host,
      },
      ...summarize(samples),
    }
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

/** h2load repeats one request, so etcd has one key. With large values, more keys would burden clustor alone with snapshots. */
const keyCountOf = ({ against, payloadBytes }: ClusterBench): number =>
  against.includes('etcd') && payloadBytes >= largeValueBytesMin ? 1 : defaultKeyCount

const systemsFor = (load: LoadName, { against }: ClusterBench): SystemName[] =>
  [...new Set<SystemName>(['clustor', ...against])].filter(
    (name) => name !== 'etcd' || isForEtcd(load),
  )

/** Every other round runs in the opposite order, so that no system always follows the same one. */
const inTurn = <Item>(items: readonly Item[], round: number): readonly Item[] =>
  round % 2 === 0 ? items : items.toReversed()

/** Each system is started anew for each round, and runs alone: its compiler would otherwise work in the slice of the next. */
async function measureFirstPuts(parent: string, bench: ClusterBench): Promise<Sample[]> {
  const point: LoadPoint = { load: 'first', clients: 1, rate: null }
  const samples: Sample[] = []
  for (let round = 0; round < bench.rounds; round += 1) {
    for (const name of inTurn(systemsFor('first', bench), round)) {
      const system = await start(name, 'first', parent, bench)
      try {
        samples.push(await measureSlice(system, [system], point, round, bench))
      } finally {
        await system.stop()
      }
    }
  }
  return samples
}

/** @param loads either all embedded or none. */
async function measureInSlices(
  loads: readonly LoadName[],
  parent: string,
  bench: ClusterBench,
): Promise<Sample[]> {
  const running = new Map<SystemName, LoadedSystem>()
  const samples: Sample[] = []
  try {
    for (const load of loads) {
      const systems: LoadedSystem[] = []
      for (const name of systemsFor(load, bench)) {
        const system = running.get(name) ?? (await start(name, load, parent, bench))
        running.set(name, system)
        systems.push(system)
      }
      if (load === loads[0]) await idle(bench)
      for (const system of systems) {
        await warmUp(system, load, system.name === 'etcd' ? 1 : bench.warmUpSeconds, bench)
      }
      for (const point of pointsOf(load, bench)) {
        for (let round = 0; round < bench.rounds; round += 1) {
          for (const system of inTurn(systems, round)) {
            samples.push(await measureSlice(system, [...running.values()], point, round, bench))
          }
        }
      }
    }
  } finally {
    await Promise.all([...running.values()].map((system) => system.stop()))
  }
  return samples
}

const pointsOf = (load: LoadName, { clients, rates }: ClusterBench): LoadPoint[] => [
  ...[...new Set(clients)].map((count) => ({ load, clients: count, rate: null })),
  ...[...new Set(rates)].map((rate) => ({ load, clients: null, rate })),
]

function start(
  name: SystemName,
  load: LoadName,
  parent: string,
  bench: ClusterBench,
): Promise<LoadedSystem> {
  const { node, host, connections, signal } = bench
  const own = { name, embedded: isEmbedded(load), directory: join(parent, name) }
  return startSystem({ ...own, node, host, connections, keyCount: keyCountOf(bench) }, signal)
}

async function idle({ idleSeconds, signal, onProgress }: ClusterBench): Promise<void> {
  if (idleSeconds === 0) return
  onProgress(`idling for ${idleSeconds} s`)
  await delay(idleSeconds * 1000, undefined, { signal })
}

/** Code that runs once for each entry is compiled soonest under many clients, and code that runs once for each batch under one. */
async function warmUp(
  system: LoadedSystem,
  load: LoadName,
  seconds: number,
  { payloadBytes, signal, onProgress }: ClusterBench,
): Promise<void> {
  onProgress(`${system.name}, ${load}, warming up`)
  await system.load({ load, clients: defaultClients, seconds: seconds / 4, payloadBytes }, signal)
  await system.load({ load, clients: 1, seconds: (3 * seconds) / 4, payloadBytes }, signal)
}

async function measureSlice(
  system: LoadedSystem,
  running: readonly LoadedSystem[],
  point: LoadPoint,
  round: number,
  { rounds, seconds, payloadBytes, signal, onProgress }: ClusterBench,
): Promise<Sample> {
  const { load, clients, rate } = point
  const pace = rate === null ? `${clients} ${clients === 1 ? 'client' : 'clients'}` : `${rate}/s`
  onProgress(`${load}, ${pace}, round ${round + 1} of ${rounds}: ${system.name}`)
  const shape = { load, clients: clients ?? defaultClients, rate, seconds, payloadBytes }
  const others = new OthersMeter(running.flatMap(({ pids }) => pids))
  const sample = await system.load(shape, signal)
  const source = { system: system.name, loader: system.loaderOf(shape) }
  return { ...sample, ...source, point, round, otherCores: others.cores() }
}
