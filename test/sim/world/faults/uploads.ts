/** Leaders change while their uploads are delayed, and their clocks step. Whatever the backup holds afterwards must be restorable. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import { backUpCluster } from '../../../campaign/operations/backups.js'
import { numberIn } from '../../../campaign/operations/commands.js'
import { anyOf } from '../../../campaign/plan.js'
import { NotApplicable } from '../../../campaign/step-context.js'
import { eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { RestorePoints } from '../restore-points.js'
import type { Machine } from '../runtime/machine.js'
import { typedPartition } from '../workload/tally.js'
import { kill, linksBetween, toggleFormat, untilSwitched, whileCut } from './storm.js'

interface Scene {
  readonly step: FaultContext
  readonly points: RestorePoints
  readonly partition: string
  readonly leader: Machine
  /** The leader itself if it is alone. */
  readonly successor: Machine
}

const partitions = ['default', typedPartition]
/** Longer than two intervals of the uploads. */
const lateMs = 7_000

export const uploadFaults = {
  // Both members take a snapshot of the same entry. The chunks of the first one arrive when the second one is complete.
  'late snapshot': async (scene) => {
    const { step, partition, leader, successor } = scene
    const { operator, nodes } = step
    await operator.stopClients()
    await sleep(step.settings.electionMs)
    let hasBegun = false
    await whileDelayed(
      scene,
      (file) => {
        const isChunk = file.includes(`/${partition}/`) && file.includes('/chunk-')
        hasBegun ||= isChunk
        return isChunk ? lateMs : 0
      },
      async () => {
        const snapshots = [leader, successor].map(({ name }) =>
          nodes.ask([name], (client) => client.operate(partition, { operation: 'snapshot' })),
        )
        await Promise.allSettled(snapshots)
        for (let left = 40; left > 0 && !hasBegun; left--) await sleep(100)
        await handOver(scene)
        await requestBackup(scene)
      },
    )
    await sleep(lateMs)
    await operator.startClients()
  },
  'late log': (scene) =>
    whileDelayed(
      scene,
      () => integerBetween(scene.step.random, 0, lateMs / 2),
      async () => {
        await writeForAWhile(scene)
        await handOver(scene)
        await writeForAWhile(scene)
      },
    ),
  // It receives entries long after they were acknowledged, and is the first to upload them.
  'lagging successor': async (scene) => {
    const { step, leader, successor } = scene
    const others = step.nodes.names.map((name) => step.nodes.machine(name))
    await whileDelayed(
      scene,
      () => lateMs,
      async () => {
        await whileCut(linksBetween(successor, successor === leader ? [] : others), () =>
          writeForAWhile(scene),
        )
        await handOver(scene)
      },
    )
    kill(leader)
  },
  'kill during a backup': async (scene) => {
    await writeForAWhile(scene)
    const requested = requestBackup(scene)
    await sleep(integerBetween(scene.step.random, 0, 150))
    kill(scene.leader)
    await requested
  },
  // A database switches its log, under a restarted leader.
  'other format': async (scene) => {
    const { step, leader } = scene
    const { program } = step.operator
    // An application needs a log of pages.
    if (step.has('standby')) return
    const restarted = toggleFormat(step, leader.name)
    await step.nodes.restart(restarted)
    if (program.storage === 'database') await untilSwitched(step)
    await handOver({ ...scene, successor: step.nodes.machine(restarted) })
    await uploadFaults['kill during a backup']({ ...scene, leader: step.nodes.machine(restarted) })
  },
  'all stop': async (scene) => {
    const { step, points } = scene
    const { nodes, operator } = step
    await writeForAWhile(scene)
    const acknowledged = points.now()
    await Promise.all(nodes.names.map((name) => nodes.stop(name)))
    // The clients would take the restored node for one of the cluster.
    await operator.stopClients()
    await points.checkEnd(acknowledged)
    for (const name of nodes.names) nodes.launch(name)
    await operator.startClients()
  },
} satisfies Record<string, (scene: Scene) => Promise<void>>

type UploadFault = keyof typeof uploadFaults

/** Injects each fault once, in a random order, and then steps a clock in both directions. The variant `brief` ends after two faults. */
export async function disturbUploads(step: FaultContext): Promise<void> {
  const { operator, random } = step
  const isBrief = step.variant === 'brief'
  if (step.hadWrongClock) throw new NotApplicable('--at needs synchronized clocks')
  await operator.resumeDrained()
  await operator.thaw('default')
  const points = new RestorePoints(operator, random)
  if (isBrief) await points.ignoreEarlierSnapshots()
  await backUpCluster(operator)
  const kinds = Object.keys(uploadFaults) as UploadFault[]
  for (let left = isBrief ? 2 : kinds.length; left > 0; left--) {
    const [kind] = kinds.splice(integerBetween(random, 0, kinds.length - 1), 1) as [UploadFault]
    const partition = kind === 'other format' ? typedPartition : anyOf(random, partitions)
    const scene = await sceneOf(step, points, partition)
    step.note(`${kind}: ${scene.leader.name}, ${partition}`)
    await uploadFaults[kind](scene)
    await operator.convergeUnaided()
  }
  await whenUploaded(step, () => points.checkAll(isBrief ? 2 : 8))
  if (isBrief) return
  const sign = anyOf(random, [-1, 1])
  await stepClock(step, points, sign, null)
  await stepClock(step, points, -sign, anyOf(random, ['hand-over', 'kill'] as const))
}

/** The leader's clock is wrong for a while. The times before, during and after that are then restored. */
async function stepClock(
  step: FaultContext,
  points: RestorePoints,
  sign: number,
  interruption: 'hand-over' | 'kill' | null,
): Promise<void> {
  const { operator, random } = step
  points.forgetTimes()
  const scene = await sceneOf(step, points, 'default')
  const offsetMs = sign * anyOf(random, [500, 3_000, 60_000, 3_600_000])
  step.note(`clock step: ${scene.leader.name}, ${offsetMs} ms, ${interruption ?? 'same leader'}`)
  await writeForAWhile(scene)
  scene.leader.clockOffsetMs = offsetMs
  await writeForAWhile(scene)
  await sleep(lateMs)
  await writeForAWhile(scene)
  if (interruption === 'hand-over') await handOver(scene)
  if (interruption === 'kill') kill(scene.leader)
  await operator.convergeUnaided()
  await writeForAWhile(scene)
  scene.leader.clockOffsetMs = 0
  await writeForAWhile(scene)
  await writeForAWhile(scene)
  const isExact =
    interruption === null && operator.program.leaderOf('default') === scene.leader.name
  await whenUploaded(step, () => points.checkSteppedTimes({ isExact }))
}

async function sceneOf(
  step: FaultContext,
  points: RestorePoints,
  partition: string,
): Promise<Scene> {
  const { operator, nodes, random } = step
  const leader = await eventually(`${partition} has a leader`, () => {
    const name = operator.program.leaderOf(partition)
    expect(name !== undefined, 'it has none')
    return name
  })
  const others = nodes.names.filter((name) => name !== leader)
  const successor = nodes.machine(others.length === 0 ? leader : anyOf(random, others))
  return { step, points, partition, leader: nodes.machine(leader), successor }
}

async function whenUploaded({ operator }: FaultContext, check: () => Promise<void>): Promise<void> {
  await operator.stopClients()
  await sleep(lateMs)
  await backUpCluster(operator)
  await check()
  await operator.startClients()
}

/** An object appears when its file is renamed, so that call is what waits. */
async function whileDelayed(
  { step, leader }: Scene,
  delayMsOf: (file: string) => number,
  run: () => Promise<void>,
): Promise<void> {
  const { backupDir } = step.nodes
  leader.extraCallMs = (call, file) =>
    call === 'rename' && file.startsWith(backupDir) ? delayMsOf(file) : 0
  await run()
  leader.extraCallMs = null
}

/** Notes a time right after some writes, and one at random. */
async function writeForAWhile({ step, points }: Scene): Promise<void> {
  const { operator, random, settings } = step
  const note = (): void => points.noteTime()
  operator.traffic.setPace(settings.electionMs)
  await sleep(integerBetween(random, 0, 1_000))
  await Promise.all([
    operator.typed.checkProgress().then(note),
    operator.live.get('default')!.workload.write(2).then(note),
  ])
  await sleep(integerBetween(random, 0, anyOf(random, [50, 2_500])))
  note()
  operator.traffic.setPace()
}

async function handOver({ step, partition, successor: { name: to } }: Scene): Promise<void> {
  const { nodes, operator, settings } = step
  await eventually(`${to} leads ${partition}`, async () => {
    if (operator.program.leaderOf(partition) === to) return
    const request = { partition, to, timeoutMs: 2 * settings.electionMs }
    await nodes.ask(nodes.names, ({ cluster }) => cluster.transferLeadership(request))
  })
}

async function requestBackup({ step, points, partition }: Scene): Promise<void> {
  const flags = [`--partition=${partition}`, '--timeout=3s', '--json']
  const { code, stdout } = await step.nodes.command('backup', 'create', ...flags)
  if (code === 0) points.noteBackup(partition, numberIn(stdout, 'index'))
}
