/** Faults that overlap while the clients are busy. None damages synced data, so no replica may need a repair. */
import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import { anyOf } from '../../../campaign/plan.js'
import { eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import type { LogState } from '../program.js'
import { noteReached } from '../reached.js'
import type { Machine } from '../runtime/machine.js'
import { check } from '../workload/checks.js'
import { typedPartition } from '../workload/tally.js'
import { drawDisks } from './disks.js'
import { writeOnSmallDisks } from './large-write.js'
import { fillWithSmallWrites } from './small-writes.js'

interface Target {
  readonly step: FaultContext
  readonly partition: string
  readonly machine: Machine
  readonly others: readonly Machine[]
  /** Waits for as long as the fault lasts. */
  readonly hold: () => Promise<void>
}

const partitions = ['default', typedPartition]
/** In election timeouts. */
const stormLength = 18
const sqliteFailureRate = 0.2
/** A node that cannot open a partition has exited after this time. */
const exitMs = 1_000
/** A switch of the log begins within this time after a restart, unless a fault delays it. */
const switchMs = 4_000

export const stormFaults = {
  crash: ({ machine }) => kill(machine),
  'power cut': async ({ step, machine, others, hold }) => {
    const victims = anyOf(step.random, [[machine], [machine], [machine, ...others]])
    machine.disk.interruptAfter(integerBetween(step.random, 1, 30), () => {
      for (const victim of victims) victim.powerOff()
    })
    await hold()
    machine.disk.cancelInterruption()
  },
  'power cut after a snapshot': async (target) => {
    await takeSnapshot(target, target.machine)
    target.machine.powerOff()
  },
  stall: async ({ machine, hold }) => {
    const processes = [...machine.processes]
    for (const process of processes) process.pause()
    await hold()
    for (const process of processes) process.resume()
  },
  split: ({ step, machine, others, hold }) => {
    const side = [machine, ...(others.length > 3 ? [anyOf(step.random, others)] : [])]
    const rest = others.filter((other) => !side.includes(other))
    return whileCut(
      side.flatMap((each) => linksBetween(each, rest)),
      hold,
    )
  },
  'broken links': ({ step, machine, others, hold }) => {
    const links = linksBetween(machine, others).filter(() => anyOf(step.random, [true, false]))
    return whileCut(links, hold)
  },
  'lost replies': async ({ machine, hold }) => {
    const { main, network } = machine.world
    await whileCut([[machine, main.machine]], hold)
    network.resetConnections(machine)
  },
  // The retries must be answered from the sessions in a snapshot.
  'restart with lost replies': (target) => {
    const { machine, others, step } = target
    const all = [machine, ...others]
    return whileCut([[machine, machine.world.main.machine]], async () => {
      await sleep(step.settings.electionMs / 2)
      await Promise.all(others.map((other) => takeSnapshot(target, other)))
      machine.world.network.resetConnections(machine)
      for (const each of all) each.powerOff()
    })
  },
  'compaction during a split': (target) =>
    whileCut(linksBetween(target.machine, target.others), async () => {
      await target.hold()
      await Promise.all(target.others.map((other) => takeSnapshot(target, other)))
      target.machine.world.network.resetConnections(target.machine)
    }),
  'slow disk': async ({ step, machine, hold }) => {
    machine.disk.extraSyncMs = step.settings.electionMs / anyOf(step.random, [2, 10])
    await hold()
    machine.disk.extraSyncMs = 0
  },
  'wrong clock': async ({ step, machine, hold }) => {
    machine.clockOffsetMs = anyOf(step.random, [-60_000, -2_000, 2_000])
    await hold()
    machine.clockOffsetMs = 0
  },
  transfer: async ({ step: { nodes, random, settings }, partition, others }) => {
    const request = { partition, to: anyOf(random, others).name, timeoutMs: settings.electionMs }
    await nodes.ask(nodes.names, ({ cluster }) => cluster.transferLeadership(request)).catch(ignore)
  },
} satisfies Record<string, (target: Target) => Promise<void> | void>

/** A storm that aims at the database has these too. */
const databaseFaults = {
  'full disk': async ({ step, machine, hold }) => {
    const disks = drawDisks(machine, step.random)
    for (const disk of disks) disk.fill(anyOf(step.random, [0, 8_192, 100_000]))
    await hold()
    for (const disk of disks) disk.free()
    await sleep(exitMs)
    if (/ENOSPC|disk is full/.test(step.nodes.exitMessageOf(machine.name)))
      await step.nodes.restart(machine.name)
  },
  snapshot: (target) => takeSnapshot(target, target.machine),
  backup: async ({ step: { nodes }, partition }) => {
    await nodes.command('backup', 'create', `--partition=${partition}`, '--timeout=2s')
  },
  vacuum: async ({ step: { nodes }, partition }) => {
    const { code } = await nodes.command('sql', 'vacuum', partition, '--timeout=2s')
    if (code === 0) noteReached('vacuum')
  },
  // The leader then switches the log, and another fault hits it meanwhile.
  'other format': async ({ step, machine }) => {
    // An application needs a log of pages.
    if (step.has('standby')) return
    const restarted = toggleFormat(step, machine.name)
    const isToPages = wantsPages(step)
    kill(step.nodes.machine(restarted))
    const isSwitching = ({ logsPages, isAhead }: LogState): boolean =>
      isAhead && logsPages !== isToPages
    await sleep(step.settings.electionMs)
    await untilLeader(step, isSwitching, switchMs)
    await inject(step, anyOf(step.random, ['crash', 'split', 'stall', 'full disk', 'snapshot']))
  },
} satisfies Record<string, (target: Target) => Promise<void> | void>

const allFaults = { ...stormFaults, ...databaseFaults }

type StormFault = keyof typeof allFaults

export async function storm(step: FaultContext): Promise<void> {
  const { operator, nodes, random } = step
  await operator.resumeDrained()
  await operator.thaw('default')
  const before = replacedCopies(step)
  if (aimsAtDatabase(step) && anyOf(random, [true, false])) await readFromDeposedLeader(step)
  await overlapFaults(step)
  const { machine, others } = drawTarget(step)
  step.note(`minority stays cut off: ${machine.name}`)
  await whileCut(linksBetween(machine, [...others, machine.world.main.machine]), () =>
    Promise.all([operator.typed.checkProgress(), operator.live.get('default')!.workload.write(1)]),
  )
  if (anyOf(random, [true, false])) {
    step.note('power cut: all nodes')
    for (const name of nodes.names) nodes.machine(name).powerOff()
  }
  await operator.convergeUnaided()
  if (aimsAtDatabase(step)) await untilSwitched(step)
  if (aimsAtDatabase(step) && wantsPages(step)) await writeOnSmallDisks(step)
  const replaced = replacedCopies(step).find((copy) => !before.includes(copy))
  check(replaced === undefined, `a replica was replaced although no disk was damaged: ${replaced}`)
  // This may cost a replica: a copy that is restored without room for both does not survive a crash.
  if (aimsAtDatabase(step) && wantsPages(step)) await fillWithSmallWrites(step)
}

/** A leader that was stalled does not know that it was replaced. Random faults rarely send it a read at that moment. */
async function readFromDeposedLeader({ operator, nodes, note }: FaultContext): Promise<void> {
  const read = await operator.typed.connectIdleReader()
  const leader = operator.program.leaderOf(typedPartition)
  if (!leader) return
  const machine = nodes.machine(leader)
  const others = nodes.names.filter((name) => name !== leader).map((name) => nodes.machine(name))
  note(`deposed during a stall: ${leader}`)
  await whileCut(linksBetween(machine, others), async () => {
    for (const process of machine.processes) process.pause()
    await operator.typed.checkProgress()
    for (const process of machine.processes) process.resume()
    await read()
  })
}

/** Each storm repeats a few kinds of fault, which makes their combinations likelier than an even mixture would. */
export async function overlapFaults(step: FaultContext, length = stormLength): Promise<void> {
  const { operator, random } = step
  const { electionMs } = step.settings
  const all = Object.keys(aimsAtDatabase(step) ? allFaults : stormFaults) as StormFault[]
  const kinds = ['split' as const, ...Array.from({ length: 4 }, () => anyOf(random, all))]
  if (aimsAtDatabase(step) && anyOf(random, [true, false])) kinds.push('other format')
  if (aimsAtDatabase(step)) kinds.push('vacuum')
  const endMs = performance.now() + length * electionMs
  const injectFaults = async (): Promise<void> => {
    while (performance.now() < endMs) {
      await sleep(integerBetween(random, 0, 4 * electionMs))
      if (aimsAtDatabase(step)) await untilLeader(step, ({ isAhead }) => isAhead, electionMs)
      await inject(step, anyOf(random, kinds))
    }
  }
  // An error of the whole disk would stop the log too, and the restart would hide how the database has coped.
  const { disk } = step.machine
  const { sqliteFailureCount } = disk
  // A leader meets so many errors that it soon stops.
  if (!aimsAtDatabase(step) || anyOf(random, [true, false, false, false]))
    disk.sqliteFailureRate = sqliteFailureRate
  operator.traffic.setPace(aimsAtDatabase(step) ? electionMs / 2 : electionMs)
  await Promise.all(Array.from({ length: integerBetween(random, 2, 3) }, injectFaults))
  operator.traffic.setPace()
  disk.sqliteFailureRate = 0
  if (disk.sqliteFailureCount > sqliteFailureCount) await startAfterIoError(step)
}

const aimsAtDatabase = ({ partition, operator }: FaultContext): boolean =>
  partition === typedPartition && operator.program.storage === 'database'

export async function inject(step: FaultContext, kind: StormFault): Promise<void> {
  const target = drawTarget(step)
  step.note(`${kind}: ${target.machine.name}`)
  await allFaults[kind](target)
}

/** Waits until the log of the database's leader is in some state, and then for up to a few round trips. */
async function untilLeader(
  { operator: { program }, random, settings }: FaultContext,
  isDue: (log: LogState) => boolean,
  timeoutMs: number,
): Promise<void> {
  const roundTripMs = Math.ceil(settings.latencyMsMax + settings.syncMsMax)
  const endMs = performance.now() + timeoutMs
  const isLeaderDue = (name: string): boolean => {
    const log = program.logOn(name)
    return log !== null && isDue(log) && program.leaderOf(typedPartition) === name
  }
  while (performance.now() < endMs && !program.databaseNodes.some(isLeaderDue))
    await sleep(roundTripMs)
  await sleep(integerBetween(random, 0, 2 * roundTripMs))
}

/** Whether no node has the format `wal`. The one that had it may have left the cluster. */
export const wantsPages = ({ operator: { program }, nodes }: FaultContext): boolean =>
  program.walNode !== undefined && !nodes.names.some((name) => name === program.walNode)

/** Takes the format `wal` from the node that has it, or else gives it to this one. @returns the node that must restart. */
export function toggleFormat(step: FaultContext, name: string): string {
  const { program } = step.operator
  const holder = step.nodes.names.find((each) => each === program.walNode)
  program.walNode = holder === undefined ? name : null
  return holder ?? name
}

export function untilSwitched(step: FaultContext): Promise<void> {
  const { operator, nodes } = step
  const isToPages = wantsPages(step)
  return eventually(`the log carries ${isToPages ? 'pages' : 'statements'}`, () => {
    const late = nodes.names.filter((name) => operator.program.logOn(name)?.logsPages !== isToPages)
    expect(late.length === 0, `it does not on ${late.join(', ')}`)
  })
}

export function kill({ processes }: Machine): void {
  for (const process of processes) process.end({ kind: 'killed' })
}

/** An I/O error or a full disk ends a node that is starting. Its service manager starts it again. */
async function startAfterIoError({ nodes, node, note }: FaultContext): Promise<void> {
  await sleep(exitMs)
  if (!/disk I\/O error|disk is full/.test(nodes.exitMessageOf(node))) return
  note(`start after an I/O error: ${node}`)
  await nodes.restart(node)
}

function drawTarget(step: FaultContext): Target {
  const { operator, nodes, random, settings } = step
  const partition = aimsAtDatabase(step) ? typedPartition : anyOf(random, partitions)
  const any = anyOf(random, nodes.names)
  const leader = operator.program.leaderOf(partition) ?? any
  const victim = anyOf(random, [leader, leader, any])
  return {
    step,
    partition,
    machine: nodes.machine(victim),
    others: nodes.names.filter((name) => name !== victim).map((name) => nodes.machine(name)),
    hold: () => sleep(integerBetween(random, 1, 5 * settings.electionMs)),
  }
}

export type Link = readonly [from: Machine, to: Machine]

export const linksBetween = (machine: Machine, others: readonly Machine[]): Link[] =>
  others.flatMap((other): Link[] => [
    [machine, other],
    [other, machine],
  ])

export async function whileCut(
  links: readonly Link[],
  wait: () => Promise<unknown>,
): Promise<void> {
  const repairs = links.map(([from, to]) => from.world.network.cut(from, to))
  await wait()
  for (const repair of repairs) repair()
}

async function takeSnapshot({ step, partition }: Target, { name }: Machine): Promise<void> {
  const options = { timeoutMs: 2 * step.settings.electionMs }
  await step.nodes
    .ask([name], (client) => client.operate(partition, { operation: 'snapshot' }, options))
    .catch(ignore)
}

/** Another fault may make an operation fail. */
const ignore = (): void => undefined

export const replacedCopies = ({ nodes }: FaultContext): string[] =>
  nodes.names.flatMap((name) =>
    readdirSync(nodes.dataDir(name))
      .filter((entry) => entry.startsWith('damaged-'))
      .map((entry) => `${name}/${entry}`),
  )
