import { SeededRandom } from '../../src/base/random.js'
import { Client } from '../../src/client.js'
import { sqlClient } from '../../src/sqlite.js'
import { until } from '../../src/testing.js'
import { checkLinearizability } from '../sim/checkers/linearizability.js'
import type { Verdict } from '../sim/checkers/linearizability.js'
import type { Operation } from '../sim/history.js'
import { ClusterProcesses } from '../cluster/cluster-processes.js'
import { checkCoordination } from './check-coordination.js'
import type { Coordination } from './check-coordination.js'
import { CoordinationRecorder } from './coordination.js'
import { Nemesis } from './nemesis.js'
import type { NemesisName, Victims } from './nemesis.js'
import { openNetwork } from '../cluster/network/open-network.js'
import type { NetworkName } from '../cluster/network/network.js'
import { Recorder } from './recorder.js'
import { performInSql, rowsDatabase, rowsPartition } from './sql-rows.js'
import { SmallDisk } from '../cluster/small-disk.js'

export interface HistoryOptions {
  readonly nodeCount: number
  readonly seconds: number
  readonly kinds: readonly NemesisName[]
  /** Draws operations and faults. What the cluster makes of them is not repeatable. */
  readonly seed: number
  /** For the data of the nodes. */
  readonly directory: string
  /** Default: namespaces where they can be had, else proxies. */
  readonly network?: NetworkName
  /** Whether the recorded clients use a database instead of the key-value store. */
  readonly usesDatabase?: boolean
  /** Ends the run early, whole. */
  readonly signal?: AbortSignal
}

export interface HistoryReport {
  readonly history: readonly Operation[]
  readonly verdict: Verdict
  /** What the clients of transactions, watches and locks saw, and what is wrong with it. */
  readonly coordination: Coordination
  readonly violations: readonly string[]
  readonly faults: Readonly<Record<NemesisName, number>>
  readonly network: NetworkName
}

const clientCount = 6
/** How much longer a run goes on while its clients have recorded too little. */
const overtimeMsMax = 60_000

export const historySettings = {
  // Faults last about a second, and are meant to cause elections.
  electionTimeoutMsMin: 150,
  electionTimeoutMsMax: 300,
  heartbeatMs: 50,
  tickMs: 10,
  loopStallMsMax: 1_000,
  segmentBytes: 1024 * 1024,
  // Restarted nodes take leases and watched changes from a snapshot.
  snapshotIntervalMs: 1_000,
  // A disk that can be filled is small: it lasts eight times as long with small blocks.
  blockAlignmentBytes: 512,
  // A disk that can be filled is a file system in memory; processes die here, machines do not.
  unsafeFileSystem: true,
}

/** Lets clients work on a cluster of real processes under faults, and judges what they saw. */
export async function runHistory(options: HistoryOptions): Promise<HistoryReport> {
  const { nodeCount, kinds, directory } = options
  const disks = mountDisks(directory, kinds.includes('disk-full') ? nodeCount : 0)
  try {
    const network = await openNetwork(nodeCount, options.network)
    try {
      const program = options.usesDatabase === true ? 'database-child.js' : 'cluster-node.js'
      const plan = { founderCount: nodeCount, hosts: network, program }
      const cluster = await ClusterProcesses.start(directory, historySettings, plan)
      try {
        return { ...(await record({ cluster, network, disks }, options)), network: network.name }
      } finally {
        await cluster.killAll()
      }
    } finally {
      network.close()
    }
  } finally {
    for (const disk of disks.values()) disk.unmount()
  }
}

async function record(
  victims: Victims,
  { seconds, kinds, seed, signal, usesDatabase = false }: HistoryOptions,
): Promise<Omit<HistoryReport, 'network'>> {
  const random = new SeededRandom(seed)
  const nemesis = new Nemesis(victims, { random, kinds })
  const { endpoints } = victims.cluster
  const coordinator = new CoordinationRecorder(endpoints, new SeededRandom(random.nextUint32()))
  await coordinator.prepare()
  await using client = usesDatabase ? await Client.connect({ endpoints }) : null
  const sql = client && sqlClient(await until(() => client.machine(rowsPartition, rowsDatabase)))
  const startedNs = process.hrtime.bigint()
  const recorders = Array.from({ length: clientCount }, (_, at) => {
    const own = new SeededRandom(random.nextUint32())
    return new Recorder(`c${at + 1}`, { random: own, startedNs })
  })
  const endMs = performance.now() + seconds * 1_000
  const hasEnough = (): boolean =>
    coordinator.hasEnough &&
    recorders.flatMap(({ history }) => history).filter(({ outcome }) => outcome === 'ok').length >
      100
  // On a slow machine, one restart can use up a short run, and few requests succeed between the faults.
  const isOver = (): boolean => {
    const overtimeMs = performance.now() - endMs
    if (signal?.aborted === true) return true
    return overtimeMs > 0 && nemesis.hasTriedAll && (overtimeMs > overtimeMsMax || hasEnough())
  }
  const healed = nemesis.run(isOver)
  const [coordination] = await Promise.all([
    coordinator.run(isOver, healed),
    ...recorders.map((recorder) =>
      sql
        ? recorder.runWith((call) => performInSql(sql, call), isOver)
        : recorder.run(endpoints, isOver),
    ),
  ])
  const history = recorders.flatMap((recorder) => recorder.history)
  const verdict = checkLinearizability(history)
  const violations = checkCoordination(coordination)
  return { history, verdict, coordination, violations, faults: nemesis.counts }
}

export function mountDisks(directory: string, nodeCount: number): ReadonlyMap<string, SmallDisk> {
  const disks = new Map<string, SmallDisk>()
  for (let at = 1; at <= nodeCount; at++) {
    const disk = SmallDisk.mount(`${directory}/n${at}`)
    if (disk !== null) disks.set(`n${at}`, disk)
  }
  return disks
}
