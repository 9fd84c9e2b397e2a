/** The matrix of disk faults: each file that a program writes, by each kind of call, by each error. The files and calls are taken from
 *  a run. After each fault the node must serve again by itself, and have every acknowledged write, also after a restart.
 *
 *  `CLUSTOR_SEED=N` draws another sample. `DISK_FAULTS=PATTERN` limits the whole matrix to the cases whose names match. */
import type { ExecutionContext } from 'ava'

import { messageOf } from '../../../src/base/errors.js'
import { SeededRandom } from '../../../src/base/random.js'
import { until } from '../../../src/testing.js'
import type { Environment } from '../../releases/build.js'
import { optionalInCi, testNeeding } from '../../support/needs.js'
import type { Program } from '../lifecycle/program.js'
import { FaultyCluster } from './faulty-cluster.js'
import type { Victim } from './faulty-cluster.js'
import { hasFaultyDisk, needsOfFaultyDisk } from './faulty-disk.js'
import type { Fault, FileCall } from './faulty-disk.js'

/** What the matrix needs to know of a program, beyond how it is started and written to. */
export interface DiskScenario {
  readonly program: Program
  /** Variables for every node, such as small limits that make it write all its files soon. */
  readonly variables?: Environment
  /** Patterns that each stand for many files of one kind. Names that differ only in their numbers need none. */
  readonly groups?: readonly string[]
  /** How many cases a sample has. */
  readonly sampleSize: number
  /** Makes a node write the files that plain writes do not. It is repeated if it fails.
   *  @param file the only file that matters now; null for all. */
  exercise?(node: Victim, file: string | null): Promise<void>
  /** The folder of its snapshots, if it takes one only after much work. The matrix then asks for one. */
  readonly snapshots?: string
  /** Checks what `program.count` does not show, such as tables. It is repeated if it fails, but its first answer counts.
   *  @returns what is wrong; null if nothing is. */
  findProblem?(node: Victim, file: string, acknowledged: number): Promise<string | null>
  /** Whether `program.count` must be answered while the disk is full, from this call on. */
  readsWhileFull?(call: FileCall): boolean
}

interface Case extends Fault {
  /** Whether the call is made only while the node stops or starts. */
  readonly needsRestart: boolean
}

const seed = Number(process.env['CLUSTOR_SEED'] ?? 1)
const chosen = new RegExp(process.env['DISK_FAULTS'] ?? '')
/** Some calls depend on timing, such as those of a compaction. A case that is not hit in so many rounds is left out. */
const roundsMax = 3
const matrixMs = 90 * 60_000

const nameOf = ({ file, call, error }: Fault): string => `${file} ${call} ${error}`

/** Declares two tests: a sample of the matrix, and the whole of it. */
export function testDiskFaults(scenario: DiskScenario, size: 1 | 3): void {
  const subject = `${size === 1 ? 'a single node' : 'one of three nodes'} of ${scenario.program.name}`
  const title = (faults: string): string => `${subject} returns with all writes after ${faults}`
  testNeeding(needsOfFaultyDisk, hasFaultyDisk, title('a sample of disk faults'), (t) =>
    runMatrix(t, scenario, size, (cases) => cases.slice(0, scenario.sampleSize)),
  )
  testNeeding(
    needsOfFaultyDisk,
    hasFaultyDisk,
    title('every disk fault'),
    (t) => runMatrix(t, scenario, size, (cases) => cases.filter((it) => chosen.test(nameOf(it)))),
    optionalInCi('a sample runs instead'),
  )
}

async function runMatrix(
  t: ExecutionContext,
  scenario: DiskScenario,
  size: 1 | 3,
  select: (shuffled: readonly Case[]) => readonly Case[],
): Promise<void> {
  t.timeout(matrixMs)
  const start = (): Promise<FaultyCluster> =>
    FaultyCluster.start(t, scenario.program, size, scenario.variables)
  let faulty = await start()
  const all = await listCases(faulty, scenario)
  const cases = select(all.toSorted((a, b) => lotOf(a) - lotOf(b)))
  const [missed, failures]: [string[], string[]] = [[], []]
  for (const each of cases) {
    let outcome = 'passed'
    try {
      if (size > 1 && lotOf(each) % 2 === 0) await faulty.letVictimLead()
      if (!(await runCase(faulty, scenario, each, each === cases.at(-1)))) {
        outcome = 'not hit'
        missed.push(nameOf(each))
      }
    } catch (error) {
      outcome = `${messageOf(error)}\n${faulty.cluster.stderrOf(faulty.victim.name).slice(-1500)}`
      failures.push(`${nameOf(each)}: ${outcome}`)
      await faulty.cluster.remove()
      faulty = await start()
    }
    // The whole matrix takes minutes, and ava prints a test's log only at its end.
    console.log(`${nameOf(each)}: ${outcome}`)
  }
  t.log(`CLUSTOR_SEED=${seed}: ${cases.length} of ${all.length} cases, ${missed.length} not hit`)
  t.deepEqual(failures, [])
  t.true(missed.length < cases.length / 2, `not hit: ${missed.join(', ')}`)
}

/** A random number that depends only on the seed and the case, so that a new file changes little of a sample. */
function lotOf(fault: Fault): number {
  const mix = (lot: number, byte: number): number => new SeededRandom(lot + byte).nextUint32()
  return Buffer.from(nameOf(fault)).reduce(mix, seed)
}

async function listCases(faulty: FaultyCluster, scenario: DiskScenario): Promise<Case[]> {
  const workOnAll = (): Promise<void> => work(faulty, scenario, null)
  // What happens only once in a node's life cannot be repeated for each case.
  await workOnAll()
  const serving = await faulty.disk.trace(workOnAll)
  const restarting = await faulty.disk.trace(async () => {
    await faulty.stopVictim()
    await faulty.startVictim()
    await workOnAll()
  })
  const cases = new Map<string, Case>()
  for (const traced of [...restarting, ...serving]) {
    const [{ call }, file] = [traced, patternOf(traced.file, scenario.groups ?? [])]
    for (const error of errorsOf(traced)) {
      const each = { file, call, error, needsRestart: !serving.includes(traced) }
      cases.set(nameOf(each), each)
    }
  }
  return [...cases.values()]
}

function errorsOf({ call }: FileCall): Fault['error'][] {
  if (call === 'sync') return ['EIO', 'EIO-cached', 'full']
  return call === 'remove' ? ['EIO'] : ['EIO', 'full']
}

function patternOf(file: string, groups: readonly string[]): string {
  const matches = (group: string): boolean =>
    new RegExp(`^${group.replaceAll('.', '\\.').replaceAll('*', '.*')}$`).test(file)
  return groups.find(matches) ?? file.replaceAll(/\b[\da-f-]{8,}\b|\d+/g, '*')
}

async function work(
  faulty: FaultyCluster,
  scenario: DiskScenario,
  file: string | null,
): Promise<void> {
  const exercise = async (): Promise<true> => {
    await scenario.exercise?.(faulty.victim, file)
    const { snapshots } = scenario
    if (snapshots !== undefined && (file ?? snapshots).startsWith(snapshots))
      await faulty.takeSnapshot()
    return true
  }
  await until(exercise, { what: 'the exercise to succeed', retryIf: () => faulty.isVictimRunning })
  await faulty.write()
}

/** @returns whether the fault was hit. */
async function runCase(
  faulty: FaultyCluster,
  scenario: DiskScenario,
  each: Case,
  isLast: boolean,
): Promise<boolean> {
  const { disk } = faulty
  disk.arm(each)
  let isHit = false
  for (let round = 0; round < roundsMax && !isHit; round += 1) {
    isHit = await (each.needsRestart || round > 0 ? restartInto : serveInto)(faulty, scenario, each)
  }
  disk.heal()
  await assertWhole(faulty, scenario, each.file)
  // Dropped pages may show only after a restart. For other calls, the restart of a later case is enough.
  if (each.call === 'sync' || isLast) {
    await faulty.stopVictim()
    await faulty.startVictim()
    await assertWhole(faulty, scenario, each.file)
  }
  return isHit
}

/** Works until the fault is hit, and heals the disk then. @returns false if the work has ended without that. */
async function serveInto(
  faulty: FaultyCluster,
  scenario: DiskScenario,
  each: Case,
): Promise<boolean> {
  const { disk, victim } = faulty
  let hasEnded = false
  const watch = async (): Promise<boolean> => {
    await until(() => hasEnded || disk.isHit)
    if (!disk.isHit) return false
    if (each.error === 'full' && scenario.readsWhileFull?.(each) === true)
      await until(() => scenario.program.count(victim), { what: 'a read from a full disk' })
    disk.heal()
    return true
  }
  const working = work(faulty, scenario, each.file).finally(() => (hasEnded = true))
  const [isHit] = await Promise.all([watch(), working])
  return isHit
}

/** A node that meets the fault while it stops or starts may exit. It is then started again, as by a service manager. */
async function restartInto(
  faulty: FaultyCluster,
  scenario: DiskScenario,
  each: Case,
): Promise<boolean> {
  const { disk, victim } = faulty
  await faulty.stopVictim()
  faulty.launchVictim()
  await until(async () => disk.isHit || (await scenario.program.count(victim)) >= 0)
  if (!disk.isHit) return serveInto(faulty, scenario, each)
  disk.heal()
  await until(async () => {
    if (!faulty.isVictimRunning) faulty.launchVictim()
    return scenario.program.count(victim)
  })
  return true
}

/** The victim takes a write, and every node serves exactly the acknowledged ones. */
async function assertWhole(
  faulty: FaultyCluster,
  scenario: DiskScenario,
  file: string,
): Promise<void> {
  const { cluster, victim } = faulty
  await faulty.write()
  const { problem = null } = await until(async () => ({
    problem: await scenario.findProblem?.(victim, file, cluster.acknowledged),
  }))
  if (problem !== null) throw new Error(problem)
  await cluster.untilSettled()
  const surplus = await cluster.surplus()
  if (cluster.running.length < cluster.names.length) throw new Error('a node has exited')
  if (surplus.some((count) => count !== 0))
    throw new Error(`the nodes have ${surplus.join(', ')} more writes than were acknowledged`)
}
