/** `clustor bench sql --mounts`: one caller through a mount, through `sqlClient`, and on a plain file. */
import { rm } from 'node:fs/promises'
import path from 'node:path'

import { formatSize } from '../../src/cli/quantities.js'
import type { ReportTable } from '../cluster/format.js'
import { describeMachine, formatMachine } from '../cluster/machine.js'
import type { Machine } from '../cluster/machine.js'
import { median } from '../cluster/statistics.js'
import type { RunContext } from '../flags.js'
import { makeWorkDirectory } from '../work-directory.js'
import type { LargeWrite } from './mount-loads.js'
import type { MountOrder } from './mount-member.js'
import { BankNodes } from './nodes.js'
import { hasSqlite3 } from './sqlite3-loads.js'
import { benchStandby } from './standby.js'
import type { StandbyRow } from './standby.js'

const cases = {
  'point reads, file': { way: 'file', load: 'read', callers: 1 },
  'point reads, mount with staleMs': { way: 'stale mount', load: 'read', callers: 1 },
  'point reads, sqlClient': { way: 'sqlClient', load: 'read', callers: 1 },
  'point reads, mount': { way: 'mount', load: 'read', callers: 1 },
  'single writes, file': { way: 'file', load: 'write', callers: 1 },
  'single writes, sqlClient': { way: 'sqlClient', load: 'write', callers: 1 },
  'single writes, mount': { way: 'mount', load: 'write', callers: 1 },
  'single writes, mounts on three nodes': { way: 'mount', load: 'write', callers: 3 },
} as const

type CaseName = keyof typeof cases
type Slice = Record<CaseName, number>

export interface MountReport {
  readonly machine: Machine
  /** The calls a second of each case, in each turn. */
  readonly slices: readonly Slice[]
  readonly standby: readonly StandbyRow[]
  readonly largeWrite: LargeWrite | null
}

interface MountSettings {
  readonly seconds: number
  readonly warmUp: number
  /** Bytes. */
  readonly largeWrite?: number
}

const names = Object.keys(cases) as CaseName[]
const ratios: readonly (readonly [CaseName, CaseName])[] = [
  ['point reads, mount with staleMs', 'point reads, file'],
  ['point reads, mount', 'point reads, sqlClient'],
  ['single writes, mount', 'single writes, sqlClient'],
  ['single writes, mounts on three nodes', 'single writes, mount'],
]
const sliceSeconds = 0.5
const standbyRuns = [
  { nodeCount: 1, loads: ['write', 'request', 'read'] },
  { nodeCount: 3, loads: ['write', 'read'] },
] as const
const loadNames = {
  read: 'point reads',
  write: 'single writes',
  request: 'eight reads and one transaction',
}

/** The cases take turns on one cluster, so that each ratio compares neighbouring moments. */
export async function benchMounts(
  { seconds, warmUp, largeWrite: largeBytes }: MountSettings,
  context: RunContext,
): Promise<MountReport> {
  const directory = await makeWorkDirectory(context.directory)
  const nodes = await BankNodes.prepare('database', '', directory)
  const measure = async (durationSeconds: number): Promise<Slice> => {
    const slice: Partial<Slice> = {}
    for (const name of names) {
      context.signal.throwIfAborted()
      const { callers, ...order } = cases[name]
      const rates = await nodes.ask<number>((position): MountOrder => ({
        ...order,
        seconds: position < callers ? durationSeconds : 0,
      }))
      slice[name] = rates.reduce((sum, rate) => sum + rate)
    }
    return slice as Slice
  }
  try {
    await nodes.start('mount-member.js')
    await measure(warmUp / names.length)
    const slices: Slice[] = []
    while (slices.length * sliceSeconds < seconds) slices.push(await measure(sliceSeconds))
    const largeWrite = largeBytes === undefined ? null : await measureLargeWrite(nodes, largeBytes)
    await nodes.kill()
    const standby: StandbyRow[] = []
    const sqlite3Runs = hasSqlite3()
      ? standbyRuns.map((run) => ({ ...run, driver: 'sqlite3' as const }))
      : []
    for (const [position, run] of [...standbyRuns, ...sqlite3Runs].entries()) {
      const plan = {
        ...run,
        sliceSeconds,
        sliceCount: slices.length,
        warmUp,
        signal: context.signal,
      }
      standby.push(...(await benchStandby(path.join(directory, `standby-${position}`), plan)))
    }
    return { machine: describeMachine(context.directory), slices, standby, largeWrite }
  } finally {
    await nodes.kill()
    await rm(directory, { recursive: true, force: true })
  }
}

async function measureLargeWrite(nodes: BankNodes, largeBytes: number): Promise<LargeWrite | null> {
  const idle: MountOrder = { way: 'mount', load: 'write', seconds: 0 }
  const replies = await nodes.ask<LargeWrite | number>((position) =>
    position === 0 ? { ...idle, largeBytes } : idle,
  )
  return replies.find((reply) => typeof reply === 'object') ?? null
}

export function formatMountReport({ machine, slices, standby, largeWrite }: MountReport): {
  notes: string[]
  tables: ReportTable[]
  conclusion: string[]
} {
  const rows = names.map((name) => [name, formatRate(slices.map((slice) => slice[name]))])
  return {
    notes: [
      formatMachine(machine),
      `Medians of ${slices.length} alternating slices of ${sliceSeconds} s.`,
      ...(standby.some(({ driver }) => driver === 'sqlite3')
        ? []
        : ['The package sqlite3 is measured only if the working directory has it.']),
    ],
    tables: [
      { title: 'One caller on a follower', head: ['case', 'calls/s'], rows },
      standbyTable(standby),
      ...(largeWrite === null ? [] : [largeWriteTable(largeWrite)]),
    ],
    conclusion: ratios.map(
      ([name, base]) =>
        `${name} ÷ ${base}: ${median(slices.map((slice) => slice[name] / slice[base])).toFixed(2)}`,
    ),
  }
}

function standbyTable(standby: readonly StandbyRow[]): ReportTable {
  const rows = standby.map(({ load, driver, nodeCount, pairs }) => [
    driver === undefined ? loadNames[load] : `${loadNames[load]}, ${driver}`,
    String(nodeCount),
    formatRate(pairs.map(({ mount }) => mount)),
    formatRate(pairs.map(({ file }) => file)),
    median(pairs.map(({ mount, file }) => mount / file)).toFixed(2),
  ])
  const head = ['case', 'nodes', 'mount, calls/s', 'file, calls/s', 'mount ÷ file']
  return { title: 'One caller on the active node of standby', head, rows }
}

function largeWriteTable({
  bytes,
  seconds,
  peakBytesBefore,
  peakBytesAfter,
}: LargeWrite): ReportTable {
  return {
    title: "One transaction through a follower's mount",
    head: ['size', 'peak memory before', 'after', 'seconds'],
    rows: [[...[bytes, peakBytesBefore, peakBytesAfter].map(formatSize), seconds.toFixed(1)]],
  }
}

const formatRate = (rates: readonly number[]): string =>
  Math.round(median(rates)).toLocaleString('en-US')
