/** `clustor bench sql --mounts`: one caller on a follower, through a mount, through `sqlClient`, and on a plain file. */
import { rm } from 'node:fs/promises'

import type { ReportTable } from '../cluster/format.js'
import { describeMachine, formatMachine } from '../cluster/machine.js'
import type { Machine } from '../cluster/machine.js'
import { median } from '../cluster/statistics.js'
import type { RunContext } from '../flags.js'
import { makeWorkDirectory } from '../work-directory.js'
import type { MountOrder } from './mount-member.js'
import { BankNodes } from './nodes.js'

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
}

const names = Object.keys(cases) as CaseName[]
const ratios: readonly (readonly [CaseName, CaseName])[] = [
  ['point reads, mount with staleMs', 'point reads, file'],
  ['point reads, mount', 'point reads, sqlClient'],
  ['single writes, mount', 'single writes, sqlClient'],
  ['single writes, mounts on three nodes', 'single writes, mount'],
]
const sliceSeconds = 0.5

/** The cases take turns on one cluster, so that each ratio compares neighbouring moments. */
export async function benchMounts(
  { seconds, warmUp }: { readonly seconds: number; readonly warmUp: number },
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
    return { machine: describeMachine(context.directory), slices }
  } finally {
    await nodes.kill()
    await rm(directory, { recursive: true, force: true })
  }
}

export function formatMountReport({ machine, slices }: MountReport): {
  notes: string[]
  tables: ReportTable[]
  conclusion: string[]
} {
  const rows = names.map((name) => [
    name,
    Math.round(median(slices.map((slice) => slice[name]))).toLocaleString('en-US'),
  ])
  return {
    notes: [
      formatMachine(machine),
      `Medians of ${slices.length} alternating slices of ${sliceSeconds} s.`,
    ],
    tables: [{ title: 'One caller on a follower', head: ['case', 'calls/s'], rows }],
    conclusion: ratios.map(
      ([name, base]) =>
        `${name} ÷ ${base}: ${median(slices.map((slice) => slice[name] / slice[base])).toFixed(2)}`,
    ),
  }
}
