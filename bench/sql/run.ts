import { rm } from 'node:fs/promises'
import { ClustorError } from '../../src/client.js'
import { describeMachine } from '../cluster/machine.js'
import type { Machine } from '../cluster/machine.js'
import type { RunContext } from '../flags.js'
import { makeWorkDirectory } from '../work-directory.js'
import { startClustor } from './clustor.js'
import type { Definition } from './clustor.js'
import { loadPackage } from './libraries.js'
import { findPostgres, Postgres } from './postgres.js'
import { isLibraryLoad, isShopLoad } from './system.js'
import type { LoadName, Sample, SqlSystem } from './system.js'

export type SystemName = Definition | 'postgres'

export interface SqlSettings {
  readonly systems: readonly SystemName[]
  readonly loads: readonly LoadName[]
  readonly clients: readonly number[]
  readonly scale: number
  readonly rounds: number
  readonly seconds: number
  readonly warmUpSeconds: number
  readonly restart: boolean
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

type Results = Pick<SqlReport, 'measurements' | 'restarts'>

/** The systems take turns, each with new tables, and only one runs at a time. */
export async function benchSql(settings: SqlSettings, context: RunContext): Promise<SqlReport> {
  assertSupported(settings)
  if (settings.systems.includes('postgres')) findPostgres()
  const results: Results[] = []
  for (let round = 1; round <= settings.rounds; round++) {
    for (const system of settings.systems) {
      context.onProgress(`round ${round} of ${settings.rounds}: ${system}`)
      const directory = await makeWorkDirectory(context.directory)
      try {
        results.push(await measureSystem(system, settings, { ...context, directory }))
      } finally {
        await rm(directory, { recursive: true, force: true })
      }
    }
  }
  return {
    machine: describeMachine(context.directory),
    settings,
    measurements: results.flatMap(({ measurements }) => measurements),
    restarts: results.flatMap(({ restarts }) => restarts),
  }
}

function assertSupported({ systems, loads }: SqlSettings): void {
  for (const load of loads.filter((each) => isLibraryLoad(each) || isShopLoad(each))) {
    const able = load === 'drizzle' || isShopLoad(load) ? ['database', 'postgres'] : ['database']
    const other = systems.find((system) => !able.includes(system))
    if (other !== undefined) {
      const message = `the load ${load} runs on ${able.join(' and ')}, not on ${other}; pass --definition database`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    loadPackage('@libsql/client/http')
  }
}

async function measureSystem(
  system: SystemName,
  settings: SqlSettings,
  context: RunContext,
): Promise<Results> {
  const { loads, scale, seconds, warmUpSeconds } = settings
  const warmUp = { load: 'tpcb', clients: 16, seconds: warmUpSeconds } as const
  const clientsMax = Math.max(warmUp.clients, ...settings.clients)
  const options = { ...context, scale, clientsMax, hasShop: loads.some(isShopLoad) }
  await using running: SqlSystem = await (system === 'postgres'
    ? Postgres.start(options)
    : startClustor(system, options))
  if (!loads.every(isShopLoad)) await running.measure(warmUp)
  const measurements: Measurement[] = []
  for (const load of loads) {
    // Each of these has its own code to compile.
    if (isShopLoad(load)) await running.measure({ ...warmUp, load })
    for (const clients of settings.clients) {
      const sample = await running.measure({ load, clients, seconds })
      measurements.push({ system, version: running.version, load, clients, ...sample })
    }
  }
  if (!settings.restart || running.measureRestart === undefined)
    return { measurements, restarts: [] }
  const load = { clients: Math.max(...settings.clients), seconds }
  return { measurements, restarts: [{ system, seconds: await running.measureRestart(load) }] }
}
