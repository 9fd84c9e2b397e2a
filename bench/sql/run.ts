import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { ClustorError } from '../../src/client.js'
import { describeMachine } from '../cluster/machine.js'
import type { Machine } from '../cluster/machine.js'
import type { RunContext } from '../flags.js'
import { makeWorkDirectory } from '../work-directory.js'
import { idleMs, memberIn, startClustor } from './clustor.js'
import type { Definition } from './clustor.js'
import { loadPackage } from './libraries.js'
import { findPostgres, Postgres } from './postgres.js'
import { generatePrismaClient } from './prisma.js'
import { baseLoadOf, isLibraryLoad, isShopLoad } from './system.js'
import type { Load, LoadName, Sample, SqlSystem } from './system.js'

/** `baseline` is `database` on another build, and `large` is `database` with more rows. */
export type SystemName = Definition | 'baseline' | 'large' | 'postgres'

export interface SqlSettings {
  readonly systems: readonly SystemName[]
  readonly loads: readonly LoadName[]
  readonly clients: readonly number[]
  readonly scale: number
  readonly rounds: number
  readonly seconds: number
  readonly warmUpSeconds: number
  readonly restart: boolean
  /** The checkout of the system `baseline`. */
  readonly baseline?: string | undefined
  /** Of the system `large`. */
  readonly largeScale?: number | undefined
}

export interface Measurement extends Sample {
  readonly system: SystemName
  readonly version: string
  readonly load: LoadName
  readonly clients: number
}

export interface Restart {
  readonly system: SystemName
  readonly seconds: number
}

export interface SqlReport {
  readonly machine: Machine
  readonly settings: SqlSettings
  /** Of all rounds. */
  readonly measurements: readonly Measurement[]
  readonly restarts: readonly Restart[]
}

export interface Running {
  readonly name: SystemName
  readonly system: SqlSystem
}

export interface Slice extends Running {
  readonly load: LoadName
  /** The loads whose tables show its result. */
  readonly countsFor: readonly LoadName[]
}

const warmUpClients = 16
const readingLoads: readonly LoadName[] = ['select', 'orm-point', 'orm-stale', 'orm-join']
/** The nodes of 0.5.0 do not have these. */
const newLoads: readonly LoadName[] = ['orm-libsql', 'orm-leader', 'prisma']

/** All systems stay up, and take each load in alternating slices, so that a change in the machine's speed affects them alike. */
export async function benchSql(settings: SqlSettings, context: RunContext): Promise<SqlReport> {
  await prepare(settings, context)
  const directories: string[] = []
  const all: Running[] = []
  try {
    for (const name of settings.systems) {
      context.onProgress(`starting ${name}`)
      const directory = await makeWorkDirectory(context.directory)
      directories.push(directory)
      all.push({ name, system: await start(name, settings, { ...context, directory }) })
    }
    const measurements: Measurement[] = []
    for (const base of new Set(settings.loads.map(baseLoadOf))) {
      const loads = settings.loads.filter((load) => baseLoadOf(load) === base)
      measurements.push(...(await measureLoads(loads, all, settings, context)))
    }
    const restarts = settings.restart ? await measureRestarts(all, settings) : []
    return { machine: describeMachine(context.directory), settings, measurements, restarts }
  } finally {
    await Promise.allSettled(all.map(async ({ system }) => system[Symbol.asyncDispose]()))
    for (const directory of directories) await rm(directory, { recursive: true, force: true })
  }
}

/** Reports what is missing before any system starts. */
async function prepare(settings: SqlSettings, { signal }: RunContext): Promise<void> {
  const { systems, loads, baseline } = settings
  assertSupported(settings)
  if (systems.includes('postgres')) findPostgres()
  if (baseline !== undefined && !existsSync(memberIn(baseline))) {
    const message = `--baseline ${JSON.stringify(baseline)} is not a built checkout of clustor; run npm run build there`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  if (!loads.includes('prisma')) return
  await generatePrismaClient('sqlite', signal)
  if (!systems.includes('postgres')) return
  loadPackage('@prisma/adapter-pg')
  await generatePrismaClient('pg', signal)
}

function assertSupported({ systems, loads }: SqlSettings): void {
  const cached = systems.find((system) => ['postgres', 'sqlite', 'memory'].includes(system))
  if (loads.includes('uncached') && cached !== undefined) {
    const message = `the load uncached runs on database and encrypted, not on ${cached}; pass --definition database`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  for (const load of loads.filter((each) => isLibraryLoad(each) || isShopLoad(each))) {
    const able = load === 'drizzle' || isShopLoad(load) ? ['database', 'postgres'] : ['database']
    const other = systems.find((system) => ![...able, 'baseline', 'large'].includes(system))
    if (other !== undefined) {
      const message = `the load ${load} runs on ${able.join(' and ')}, not on ${other}; pass --definition database`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    loadPackage('@libsql/client/http')
  }
}

function start(name: SystemName, settings: SqlSettings, context: RunContext): Promise<SqlSystem> {
  const { loads, scale, clients, baseline: checkout, largeScale = scale } = settings
  const clientsMax = Math.max(warmUpClients, ...clients)
  const options = { ...context, scale, clientsMax, hasShop: loads.some(isShopLoad) }
  if (name === 'postgres') return Postgres.start(options)
  if (name === 'baseline') return startClustor('database', { ...options, checkout })
  if (name === 'large') return startClustor('database', { ...options, scale: largeScale })
  return startClustor(name, options)
}

/** The slices of one round. PostgreSQL has one for all of `loads`, because they run the same code there. */
export function slicesOf(loads: readonly LoadName[], all: readonly Running[]): Slice[] {
  return all.flatMap(({ name, system }) =>
    loads
      .filter((load) => name !== 'baseline' || !newLoads.includes(load))
      .slice(0, name === 'postgres' ? 1 : undefined)
      .map((load) => ({ name, system, load, countsFor: name === 'postgres' ? loads : [load] })),
  )
}

/** Measures the variants of one load in the same rounds. */
async function measureLoads(
  loads: readonly LoadName[],
  all: readonly Running[],
  { rounds, seconds, warmUpSeconds, clients: counts }: SqlSettings,
  { onProgress, signal }: RunContext,
): Promise<Measurement[]> {
  const slices = slicesOf(loads, all)
  const run = async ({ name, system, load }: Slice, size: Omit<Load, 'load'>): Promise<Sample> => {
    const sample = await system.measure({ load, ...size })
    // Its checkpoint must not run into the next slice.
    if (slices.length > 1 && name !== 'postgres' && !readingLoads.includes(load))
      await pause(Math.min(idleMs, 250 * size.seconds), undefined, { signal })
    return sample
  }
  const title = loads.join(', ')
  onProgress(`${title}: warming up`)
  for (const slice of slices) await run(slice, { clients: warmUpClients, seconds: warmUpSeconds })
  const measurements: Measurement[] = []
  for (const clients of counts) {
    for (let round = 1; round <= rounds; round++) {
      onProgress(`${title}, ${clients} clients: round ${round} of ${rounds}`)
      for (const slice of slices) {
        const sample = await run(slice, { clients, seconds })
        const { version } = slice.system
        for (const load of slice.countsFor)
          measurements.push({ system: slice.name, version, load, clients, ...sample })
      }
    }
  }
  return measurements
}

async function measureRestarts(
  all: readonly Running[],
  { rounds, clients, seconds }: SqlSettings,
): Promise<Restart[]> {
  const restarts: Restart[] = []
  for (let round = 1; round <= rounds; round++) {
    for (const { name, system } of all) {
      const measured = await system.measureRestart?.({ clients: Math.max(...clients), seconds })
      if (measured !== undefined) restarts.push({ system: name, seconds: measured })
    }
  }
  return restarts
}
