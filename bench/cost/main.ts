/** `npm run bench:cost`: what one replicated write costs in this build and in another (docs/reference/bench.md).
 *  The builds take turns in short slices, so that a change in the machine's speed affects both alike. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { packageRoot } from '../../src/cli/package-root.js'
import { Build } from './build.js'
import type { SliceCost } from './build.js'
import type { LoadName, Reading } from './member.js'

const { values: flags } = parseArgs({
  options: {
    against: { type: 'string' },
    load: { type: 'string', default: 'put' },
    clients: { type: 'string', default: '256' },
    keys: { type: 'string', default: '10000' },
    rounds: { type: 'string', default: '20' },
    instructions: { type: 'boolean', default: false },
    'node-flag': { type: 'string', multiple: true, default: [] },
  },
})
const load = flags.load as LoadName
const [clients, keyCount, rounds] = [flags.clients, flags.keys, flags.rounds].map(Number) as [
  number,
  number,
  number,
]
const areCounts = [clients, keyCount, rounds].every((count) => Number.isInteger(count) && count > 0)
if (!['put', 'insert', 'command'].includes(load) || !areCounts) {
  console.error(
    '--load is put, insert or command; --clients, --keys and --rounds are positive integers',
  )
  process.exit(2)
}
const slice = {
  clients,
  count: clients * (clients < 200 ? 100 : 30),
  isLockstep: flags.instructions,
}
const directory = mkdtempSync(join(diskTmpdir(), 'clustor-cost-'))
const checkouts = {
  ...(flags.against !== undefined && { other: resolve(flags.against) }),
  this: packageRoot(),
}
const builds = Object.entries(checkouts).map(([name, checkout]) => {
  const nodeFlags = name === 'this' ? flags['node-flag'] : []
  const plan = { checkout, load, keyCount, nodeFlags, countsInstructions: flags.instructions }
  mkdirSync(join(directory, name))
  return {
    name,
    build: new Build({ ...plan, directory: join(directory, name) }),
    costs: [] as SliceCost[],
  }
})
process.on('SIGINT', () => process.exit(130))
process.on('exit', () => {
  for (const { build } of builds) build.stop()
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
})

/** Fills the keys. Code that runs once per batch is compiled only after thousands of batches. */
async function warmUp(build: Build): Promise<void> {
  await build.start()
  await build.run({ clients: 32, count: 32 * (flags.instructions ? 500 : 2_000), isLockstep: true })
  await build.run({ ...slice, count: Math.max(load === 'put' ? keyCount : 0, 3 * slice.count) })
}

function figuresOf(costs: readonly SliceCost[]): Record<string, number> {
  const operations = costs.length * slice.count
  const sum = (of: (reading: Reading) => number, from = 0, to = 3): number =>
    costs.flatMap(({ nodes }) => nodes.slice(from, to)).reduce((total, each) => total + of(each), 0)
  return {
    'operations/s': operations / costs.reduce((total, { seconds }) => total + seconds, 0),
    'CPU µs, three nodes': sum(({ cpuUs }) => cpuUs) / operations,
    'heap bytes, leader': sum(({ heapBytes }) => heapBytes, 0, 1) / operations,
    'heap bytes, follower': sum(({ heapBytes }) => heapBytes, 1) / operations / 2,
    'full collections per million and node':
      (1e6 * sum(({ fullCollections }) => fullCollections)) / operations / 3,
    'entries per batch': operations / sum(({ batches }) => batches),
    'MiB, three nodes': sum(({ residentBytes }) => residentBytes) / costs.length / 2 ** 20,
  }
}

await Promise.all(builds.map(({ build }) => warmUp(build)))
for (let round = 0; round < rounds && !flags.instructions; round++) {
  for (const { build, costs } of round % 2 === 0 ? builds : builds.toReversed())
    costs.push(await build.run(slice))
}
const figures = await Promise.all(
  builds.map(async ({ build, costs }): Promise<Record<string, number>> =>
    flags.instructions
      ? { instructions: (await build.countInstructions(slice)) / slice.count }
      : figuresOf(costs),
  ),
)
const rounded = (figure: number): number => Number(figure.toPrecision(3))
const rows = Object.keys(figures[0] ?? {}).map((name) => {
  const [first = NaN, second] = figures.map((each) => each[name] ?? NaN)
  const row =
    second === undefined
      ? { this: rounded(first) }
      : { other: rounded(first), this: rounded(second), ratio: rounded(second / first) }
  return [name, row]
})
console.log(`${load}, ${clients} clients, per operation:`)
console.table(Object.fromEntries(rows))
process.exit()
