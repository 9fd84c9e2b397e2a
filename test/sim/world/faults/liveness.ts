/** The promise of docs/explanation/liveness.md: a healthy majority, the core, makes progress while the other nodes stay faulty.
 *  No operator acts. A service manager starts a node again that has exited because its disk failed during its start. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import type { Client } from '../../../../src/client.js'
import { anyOf } from '../../../campaign/plan.js'
import { describeError, eventually, expect, Violation } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { check } from '../workload/checks.js'
import { typedPartition } from '../workload/tally.js'
import { flapping, lastingFaults } from './lasting.js'
import type { Heal, LastingFault } from './lasting.js'
import { fillWithSmallWrites } from './small-writes.js'
import { overlapFaults, replacedCopies, untilSwitched, wantsPages } from './storm.js'

const peerSilenceMs = 3_000
/** The longest pause before a stopped replica is opened again. */
const reopenMsMax = 5_000
const restartMs = 500
/** A faulty replica may win one more election after it has given up. */
const replacementsMax = 2
/** Of the partition that one node cannot open. */
const brokenPartition = 'broken'

interface Bound {
  readonly ms: number
  /** The bound is renewed for as long as the returned function says that the backlog shrinks. */
  watchBacklog(): () => boolean
  /** The leader of a partition, as the end of a sentence; empty without one. */
  describeLeader(partition: string): string
}

export async function checkLiveness(step: FaultContext): Promise<void> {
  const { operator, nodes, random, note } = step
  await operator.resumeDrained()
  await operator.thaw('default')
  const before = replacedCopies(step)
  const partitions = ['default', ...(await createPartitions(step))]
  using _manager = nodes.manageServices()
  if (nodes.names.length > 1 && anyOf(random, [true, false, false])) await overlapFaults(step, 9)
  operator.traffic.setPace(1_000)

  const faults = new Map<string, Heal>()
  for (const name of nodes.names) {
    if (anyOf(random, [true, false])) faults.set(name, inject(step, name))
  }
  await sleep(integerBetween(random, 100, 6_000))
  const core = drawCore(step)
  note(`core: ${core.join(', ')}`)
  for (const name of core) {
    faults.get(name)?.()
    faults.delete(name)
  }
  // The time that a process needs for its start is not part of the bound.
  await untilStarted(step, core)
  const healPartition = anyOf(random, [true, false, false])
    ? await breakPartition(step, core)
    : null
  slowDown(step)
  for (const name of nodes.names) {
    if (!core.includes(name) && !faults.has(name)) faults.set(name, inject(step, name))
  }
  await checkNoCircle(step, async () => {
    await checkProgress(step, core, partitions)
    await sleep(anyOf(random, [0, 0, 15_000]))
  })

  note('all faults end')
  for (const heal of [...faults.values(), healPartition]) heal?.()
  for (const name of nodes.names) {
    nodes.machine(name).turnMs = 0
    nodes.machine(name).disk.extraSyncMs = 0
  }
  operator.traffic.setPace()
  await untilStarted(step, nodes.names)
  await operator.convergeUnaided()
  // What a failed sync has dropped is still in the cache, so only this shows whether it was written again.
  note('power cut: all nodes')
  for (const name of nodes.names) nodes.machine(name).powerOff()
  await operator.convergeUnaided()
  if (operator.program.storage === 'database' && wantsPages(step) && anyOf(random, [true, false])) {
    await untilSwitched(step)
    await fillWithSmallWrites(step)
  }
  const replaced = replacedCopies(step).find((copy) => !before.includes(copy))
  check(replaced === undefined, `a replica was replaced although no disk was damaged: ${replaced}`)
}

/** No replica gives up its leadership again and again while the faults stay the same. */
async function checkNoCircle(
  { nodes, operator: { program } }: FaultContext,
  run: () => Promise<void>,
): Promise<void> {
  const terms = new Map<string, Set<number>>()
  const collect = (): void => {
    for (const name of nodes.names) {
      for (const { partition, replacedLeader } of program.statusesOn([name])) {
        if (replacedLeader === undefined || flapping.has(nodes.machine(name))) continue
        const key = `${partition} on ${name}, for ${replacedLeader.cause}`
        terms.set(key, (terms.get(key) ?? new Set<number>()).add(replacedLeader.term))
      }
    }
  }
  collect()
  const before = new Map([...terms].map(([key, { size }]) => [key, size]))
  const timer = setInterval(collect, 500)
  await run().finally(() => clearInterval(timer))
  for (const [key, { size }] of terms) {
    const count = size - (before.get(key) ?? 0)
    check(count <= replacementsMax, `the leadership circles: ${count} replacements of ${key}`)
  }
}

async function createPartitions({ operator, variant }: FaultContext): Promise<string[]> {
  const names = Array.from({ length: variant === 'crowded' ? 48 : 1 }, (_, at) => `extra${at}`)
  await Promise.all(names.map((name) => createPartition(operator, name)))
  await operator.convergeUnaided()
  return names
}

async function createPartition(operator: FaultContext['operator'], name: string): Promise<void> {
  await operator.administer(`create ${name}`, (cluster, options) =>
    cluster.createPartition({ partition: name, machine: 'key-value', replicas: 0, ...options }),
  )
  operator.otherPartitions.set(name, 'all')
}

export function untilStarted(
  { nodes, operator }: FaultContext,
  names: readonly string[],
): Promise<void> {
  return eventually('the nodes have started', () => {
    const missing = names.filter((name) => !operator.program.runs(name))
    expect(missing.length === 0, missing.map((name) => nodes.exitMessageOf(name) || name).join())
  })
}

const clientPortOf = (nodes: FaultContext['nodes'], name: string): number =>
  Number(nodes.settings(name).clientListen.split(':').at(-1))

export function inject({ nodes, random, note, drawErrno }: FaultContext, name: string): Heal {
  const kind = anyOf(random, Object.keys(lastingFaults) as LastingFault[])
  const others = nodes.names.filter((other) => other !== name).map((other) => nodes.machine(other))
  note(`${kind}: ${name}`)
  const places = { clientPort: clientPortOf(nodes, name), backupDir: nodes.backupDir }
  return lastingFaults[kind]({ machine: nodes.machine(name), others, random, drawErrno, ...places })
}

/** Runs an operation, which may have to wait for the fault to end. */
export async function duringLastingFault(
  step: FaultContext,
  operation: () => Promise<void>,
): Promise<void> {
  const { nodes, operator, random } = step
  const leaders = [step.partition, '_control'].flatMap(
    (name) => operator.program.leaderOf(name) ?? [],
  )
  const victim = anyOf(random, [step.node, ...leaders, anyOf(random, nodes.names)])
  const disturb = async (): Promise<void> => {
    await sleep(integerBetween(random, 1, anyOf(random, [20, 300, 2_000])))
    // The operation may have removed that node by now.
    const heal = inject(step, nodes.names.includes(victim) ? victim : anyOf(random, nodes.names))
    await sleep(integerBetween(random, 500, 7_000))
    heal()
  }
  using _manager = nodes.manageServices()
  await Promise.all([operation(), disturb()])
  await untilStarted(step, nodes.names)
}

/** Mostly without the leader, so that the core has to elect one. */
function drawCore({ nodes, operator, random, partition }: FaultContext): string[] {
  const core = nodes.names
  const leader = operator.program.leaderOf(partition) ?? ''
  while (core.length - 1 > nodes.names.length / 2) {
    const isLeaderDue = core.includes(leader) && anyOf(random, [true, true, false])
    core.splice(core.indexOf(isLeaderDue ? leader : anyOf(random, core)), 1)
  }
  return core
}

/** A node of the core cannot open one partition, which the others must not notice. Half of these nodes also restart. */
async function breakPartition(step: FaultContext, core: readonly string[]): Promise<Heal> {
  const { nodes, operator, random, note } = step
  const name = anyOf(random, core)
  const { disk } = nodes.machine(name)
  note(`one partition fails: ${name}`)
  disk.errno = step.drawErrno()
  disk.failingPrefix = `${nodes.dataDir(name)}/${brokenPartition}`
  const request = {
    partition: brokenPartition,
    machine: 'key-value',
    replicas: 0,
    timeoutMs: 3_000,
  }
  await eventually('the partition is created', async () => {
    // It waits for the new replicas, of which too few may open.
    await Promise.allSettled([nodes.ask(core, ({ cluster }) => cluster.createPartition(request))])
    const rows = await nodes.ask(core, ({ cluster }) => cluster.partitions())
    const isListed = rows.some(({ partition }) => partition === brokenPartition)
    expect(isListed, 'it is not listed')
  })
  operator.otherPartitions.set(brokenPartition, 'all')
  if (anyOf(random, [true, false])) {
    note(`power cut: ${name}`)
    nodes.machine(name).powerOff()
    await sleep(restartMs)
    await untilStarted(step, [name])
  }
  return () => (disk.failingPrefix = null)
}

/** A node that is only slow counts as working. */
function slowDown({ nodes, random, note }: FaultContext): void {
  const [turnMs, syncMs] = [anyOf(random, [0, 40, 90, 300]), anyOf(random, [0, 0, 100, 500])]
  for (const name of nodes.names) {
    const machine = nodes.machine(name)
    machine.turnMs = anyOf(random, [turnMs, turnMs, turnMs, 0])
    const drawnMs = anyOf(random, [syncMs, syncMs, syncMs, 0])
    machine.disk.extraSyncMs = Math.max(machine.disk.extraSyncMs, drawnMs)
    if (machine.turnMs > 0) note(`slow loop: ${name}, ${turnMs} ms`)
    if (drawnMs > 0) note(`slow syncs: ${name}, ${syncMs} ms`)
  }
}

function boundMsOf({ nodes, settings }: FaultContext, core: readonly string[]): number {
  const slowestMs = Math.max(
    ...core
      .map((name) => nodes.machine(name))
      .map(({ turnMs, disk }) => turnMs + settings.syncMsMax + disk.extraSyncMs),
  )
  const electionTimeoutMs = 2 * settings.electionMs
  return peerSilenceMs + reopenMsMax + 10 * electionTimeoutMs + 100 * slowestMs
}

/** The time to send a node what it lacks is not part of the bound. The default options send any backlog of this simulation in a few
 *  round trips, so only a narrowed window gets more time.
 *  @returns whether the core has received, since the last call, more of what is committed now. */
function watchBacklog(
  { nodes, operator: { program }, settings }: FaultContext,
  core: readonly string[],
): () => boolean {
  if (!settings.startFlags.some((flag) => flag.startsWith('--append-'))) return () => false
  const committed = new Map<string, number>()
  for (const { partition, commitIndex } of program.statusesOn(nodes.names)) {
    committed.set(partition, Math.max(commitIndex, committed.get(partition) ?? 0))
  }
  const countReceived = (): number =>
    program
      .statusesOn(core)
      .map(({ partition, lastIndex }) => Math.min(lastIndex, committed.get(partition) ?? 0))
      .reduce((sum, count) => sum + count, 0)
  let receivedCount = countReceived()
  return () => {
    const before = receivedCount
    receivedCount = countReceived()
    return receivedCount > before
  }
}

/** Each call may take the whole bound, and they are repeated, because a flapping node may disturb the core only later. */
async function checkProgress(
  step: FaultContext,
  core: readonly string[],
  partitions: readonly string[],
): Promise<void> {
  const { operator, random } = step
  const timeoutMs = Math.ceil(boundMsOf(step, core))
  const bound: Bound = {
    ms: timeoutMs,
    watchBacklog: () => watchBacklog(step, core),
    describeLeader: (partition) => describeLeader(step, partition),
  }
  const client = await operator.traffic.connect()
  const ofClients = [
    ...partitions.map((name) => [name, () => writeAndRead(client, name, timeoutMs)] as const),
    [typedPartition, () => operator.typed.writeAndRead(timeoutMs)] as const,
  ]
  // A port may be closed on purpose, so its node may keep leading. The nodes' own handles do not need it.
  const ofHandles = partitions.map(
    (name) => [name, () => writeAndReadOn(step, core, name, timeoutMs)] as const,
  )
  const goals = new Map<string, () => Promise<unknown>>([
    ...(step.machine.world.network.filteredPorts.size > 0 ? ofHandles : ofClients),
    ['_control', () => decide(step, core, timeoutMs)],
  ])
  try {
    for (let round = 0; round < 2; round++) {
      const times = await Promise.all([...goals].map(([goal, run]) => within(bound, goal, run)))
      step.note(`progress: ${Math.round(Math.max(...times))} of ${timeoutMs} ms`)
      await checkReplicate(step, core, bound)
      if (round === 0 && operator.tenants.isCrowded) await checkCrowd(step, client, bound)
      await sleep(integerBetween(random, 0, 3_000))
    }
  } finally {
    await client.close()
  }
}

/** The core serves every tenant that is on all nodes, although they do not fit at once. Those that wait for room get a further bound. */
async function checkCrowd({ operator }: FaultContext, client: Client, bound: Bound): Promise<void> {
  const { tenants, otherPartitions } = operator
  const served = tenants.all.filter(({ name }) => otherPartitions.get(name) === 'all')
  const longer = { ...bound, ms: 2 * bound.ms }
  await Promise.all(
    served.map((tenant) => within(longer, tenant.name, () => tenants.writeAndRead(client, tenant))),
  )
}

function describeLeader({ nodes, operator }: FaultContext, partition: string): string {
  const leader = operator.program.leaderOf(partition)
  if (leader === undefined) return ''
  return `; its leader ${leader} ${nodes.machine(leader).hasDescriptors ? 'runs' : 'has no descriptors'}`
}

/** Through any one node of the core, because a faulty leader may neglect another. */
function writeAndReadOn(
  { operator: { program } }: FaultContext,
  core: readonly string[],
  partition: string,
  timeoutMs: number,
): Promise<void> {
  const attempt = async (name: string): Promise<void> => {
    const use = (node: Pick<Client, 'keyValue'>): Promise<void> =>
      writeAndRead(node, partition, timeoutMs, `liveness of ${name}`)
    expect(await program.useNode(name, use), 'it has no node')
  }
  return Promise.any(core.map(attempt)).catch((error: unknown) => {
    throw (error as AggregateError).errors[0]
  })
}

async function writeAndRead(
  client: Pick<Client, 'keyValue'>,
  partition: string,
  timeoutMs: number,
  key = 'liveness',
): Promise<void> {
  const store = client.keyValue(partition)
  await store.put(key, 'value', { timeoutMs })
  check((await store.get(key, { timeoutMs })) !== null, `${partition} has lost a write`)
  await store.delete(key, { timeoutMs })
}

/** An administrative call goes to one node, which must reach the leader. */
function decide(
  { nodes }: FaultContext,
  core: readonly string[],
  timeoutMs: number,
): Promise<void> {
  const ask = (node: string): Promise<void> =>
    nodes.ask([node], ({ cluster }) => cluster.resumeNode({ node, timeoutMs }))
  return Promise.any(core.map(ask)).catch((error: unknown) => {
    throw (error as AggregateError).errors[0]
  })
}

/** A faulty leader may keep its majority while it neglects one node of the core. The promise is then kept, but not through that node. */
async function checkReplicate(
  { operator: { program }, nodes, note }: FaultContext,
  core: readonly string[],
  bound: Bound,
): Promise<void> {
  const leader = program.leaderOf(typedPartition)
  if (leader === undefined) return
  const { filteredPorts } = nodes.machine(leader).world.network
  if (!core.includes(leader) && !filteredPorts.has(clientPortOf(nodes, leader))) return
  note(`replicate: ${core.join(', ')}`)
  const replicate = async (name: string): Promise<void> => {
    expect(await program.replicateOn(name, bound.ms), 'it has no node')
  }
  await Promise.all(
    core.map((name) => within(bound, `replicate on ${name}`, () => replicate(name))),
  )
}

/** Repeats an attempt until it succeeds. @returns how long that took. @throws Violation when the time is up. */
async function within(
  bound: Bound,
  goal: string,
  attempt: () => Promise<unknown>,
): Promise<number> {
  const startMs = performance.now()
  const ended = new AbortController()
  let obstacle = 'no answer'
  const repeat = async (): Promise<void> => {
    while (!ended.signal.aborted) {
      try {
        await attempt()
        return
      } catch (error) {
        if (error instanceof Violation) throw error
        obstacle = describeError(error)
      }
      await sleep(100)
    }
  }
  const expire = async (): Promise<'late'> => {
    const hasShrunk = bound.watchBacklog()
    do await sleep(bound.ms, undefined, { signal: ended.signal })
    while (hasShrunk())
    return 'late'
  }
  const outcome = await Promise.race([repeat(), expire()]).finally(() => ended.abort())
  check(
    outcome !== 'late',
    `no progress within ${bound.ms} ms: ${goal}: ${obstacle}${bound.describeLeader(goal)}`,
  )
  return performance.now() - startMs
}
