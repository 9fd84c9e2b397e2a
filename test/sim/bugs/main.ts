/** npm run sim:bugs -- [--only TEXT] [--seeds N] [--record]: plants one bug at a time and replays the seed that seeds.json records for it.
 *  A change to the product or the simulator can alter what a seed does. Then seeds 1 to N are searched, and --record stores the result. */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

import { PlantedBuild } from './planted-build.js'
import { logBugs, plantedBugs } from './planted.js'
import { nodeBugs } from './planted-in-node.js'
import type { NodeBug } from './planted-in-node.js'
import type { LogBug, PlantedBug } from './planted.js'

/** The first seed of a run that failed, and what its checker said. */
interface Finding {
  readonly seed: number
  readonly verdict: string
}

/** The arguments of a run that stops at the first seed that fails; the first is the program. */
type Simulator = (firstSeed: string, seedCount: string) => string[]

const replicas =
  (...flags: readonly string[]): Simulator =>
  (firstSeed, seedCount) => [
    'test/sim/main.js',
    '--seed',
    firstSeed,
    '--seeds',
    seedCount,
    '--rot',
    '1',
    '--first',
    ...flags,
  ]

const world =
  (bug: NodeBug): Simulator =>
  (firstSeed, seedCount) => [
    'test/sim/world/main.js',
    '--first-seed',
    firstSeed,
    '--seeds',
    seedCount,
    '--first',
    ...selectionOf(bug),
  ]

function selectionOf({ step, settings, isRepeated, needsDatabase }: NodeBug): string[] {
  const withStep =
    step === undefined ? [] : [`--${isRepeated === true ? 'repeat' : 'step'}=${step}`]
  if (settings !== undefined)
    return ['--swarm', ...withStep, ...settings.map((name) => `--setting=${name}`)]
  if (needsDatabase === true) return [step === 'storm' ? '--database-storms' : `--${step}`]
  // These bugs need no database, and their seeds were recorded without one.
  return [...(step === 'uploads' ? ['--backups'] : withStep), '--no-sqlite']
}

const build = fileURLToPath(new URL('../../../', import.meta.url))
const seedsFile = path.join(build, '../test/sim/bugs/seeds.json')
const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '500' },
    only: { type: 'string', default: '' },
    record: { type: 'boolean', default: false },
  },
})

const seedByBug = JSON.parse(readFileSync(seedsFile, 'utf8')) as Record<string, number | undefined>
const bugs = [...plantedBugs, ...logBugs, ...nodeBugs].filter(({ name }) =>
  name.includes(values.only),
)
const soundSeeds = new Set<string>()
const copy = new PlantedBuild(build)
try {
  const foundCount = bugs.filter(isFound).length
  console.log(`${foundCount} passed, ${bugs.length - foundCount} failed`)
  process.exitCode = foundCount === bugs.length && bugs.length > 0 ? 0 : 1
} finally {
  copy.remove()
}

function isFound(bug: PlantedBug | LogBug | NodeBug): boolean {
  // For bugs that are not in the log a model of it does, and does it faster.
  const disk = 'logBug' in bug ? 'real' : 'memory'
  const simulator = 'step' in bug || 'settings' in bug ? world(bug) : replicas('--disk', disk)
  const finding =
    'logBug' in bug
      ? search(bug.name, build, replicas('--disk', disk, '--log-bug', bug.logBug))
      : copy.with(bug, () => search(bug.name, copy.folder, simulator))
  if (finding === null) {
    console.log(`| ${bug.name} | NOT FOUND |`)
    return false
  }
  const { seed, verdict } = finding
  if (!isSound(simulator, seed)) {
    console.log(`| ${bug.name} | ${seed} | THE SEED ALSO FAILS WITHOUT THE BUG |`)
    return false
  }
  console.log(`| ${bug.name} | ${seed} | ${verdict.replaceAll('|', ' ').slice(0, 100)} |`)
  if (seed !== seedByBug[bug.name]) noteSeed(bug.name, seed)
  return true
}

function search(name: string, folder: string, simulator: Simulator): Finding | null {
  const recorded = seedByBug[name]
  const replayed = recorded === undefined ? null : simulate(folder, simulator, recorded, '1')
  return replayed ?? simulate(folder, simulator, 1, values.seeds)
}

/** A seed that fails without the bug proves nothing. */
function isSound(simulator: Simulator, seed: number): boolean {
  const key = simulator(String(seed), '1').join(' ')
  if (!soundSeeds.has(key) && simulate(build, simulator, seed, '1') !== null) return false
  soundSeeds.add(key)
  return true
}

function noteSeed(name: string, seed: number): void {
  if (!values.record) {
    console.log(`note: "${name}" needed a search; run npm run sim:bugs -- --record`)
    return
  }
  seedByBug[name] = seed
  writeFileSync(seedsFile, `${JSON.stringify(seedByBug, null, 2)}\n`)
}

/** @throws when the simulator ends without a verdict. */
function simulate(
  folder: string,
  simulator: Simulator,
  firstSeed: number,
  seedCount: string,
): Finding | null {
  const [program = '', ...flags] = simulator(String(firstSeed), seedCount)
  const words = [path.join(folder, program), ...flags]
  const { stdout, stderr, signal } = spawnSync(process.execPath, words, { encoding: 'utf8' })
  const [, seed, verdict = ''] = /^seed (\d+): (.*)$/m.exec(stderr) ?? []
  if (seed !== undefined) return { seed: Number(seed), verdict }
  if (/ passed, /.test(stdout)) return null
  throw new Error(`the simulator ended without a verdict (${signal}):\n${stdout}${stderr}`)
}
