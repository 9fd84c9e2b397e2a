/** Documented procedures that the campaign with real processes does not run. */
import { existsSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import { backUpCluster, createBackup } from '../../../campaign/operations/backups.js'
import { numberIn, succeed } from '../../../campaign/operations/commands.js'
import { createPartition, deletePartition } from '../../../campaign/operations/partitions.js'
import { anyOf } from '../../../campaign/plan.js'
import { NotApplicable } from '../../../campaign/step-context.js'
import { eventually, expect, Violation } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { check } from '../workload/checks.js'
import { divergingMachines, typedPartition } from '../workload/tally.js'

/** One replica's state diverges, and `clustor rebuild` must replace that replica and no other. */
export async function rebuild({ operator, nodes, node, machine }: FaultContext): Promise<void> {
  if (operator.program.storage !== 'none')
    throw new NotApplicable('a machine with a storage settles its own disputes')
  await operator.resumeDrained()
  operator.program.mayDiverge = true
  divergingMachines.add(machine)
  await operator.typed.verify()
  await operator.converge()
  divergingMachines.delete(machine)
  const rebuilt = async (): Promise<string> => {
    const output = await succeed(nodes, 'rebuild', `--partition=${typedPartition}`, '--json')
    return (JSON.parse(output) as { rebuilt: string[] }).rebuilt.join()
  }
  const first = await rebuilt()
  if (first !== node) throw new Violation(`rebuild replaced [${first}] instead of ${node}`)
  await operator.converge()
  const second = await rebuilt()
  if (second !== '') throw new Violation(`the state of ${second} still differs after a rebuild`)
}

/** `clustor repair NODE` replaces an intact replica. It may refuse while the others cannot spare it. */
export async function repair(step: FaultContext): Promise<void> {
  const { operator, nodes, partition } = step
  step.livePartition()
  await operator.resumeDrained()
  await nodes.command('repair', step.choose(step.holders), `--partition=${partition}`)
}

/** The operator asks for moves without waiting for the previous one, while nobody writes. Then the power of all nodes fails. */
export async function moveHastily(step: FaultContext): Promise<void> {
  const { operator, nodes, partition, random } = step
  if (step.livePartition().replicas === 'all') throw new NotApplicable('it is on every node')
  await operator.resumeDrained()
  await operator.stopClients()
  await nodes.ask(nodes.names, async ({ cluster }) => {
    const moves: Promise<unknown>[] = []
    for (let left = integerBetween(random, 1, 5); left > 0; left--) {
      const row = (await cluster.partitions()).find((each) => each.partition === partition)!
      const outsiders = nodes.names.filter((name) => !row.nodes.includes(name))
      if (outsiders.length === 0) break
      const move = { partition, from: anyOf(random, row.nodes), to: anyOf(random, outsiders) }
      // A later move may overtake it.
      moves.push(cluster.movePartition({ ...move, timeoutMs: 5_000 }).catch(() => undefined))
      await sleep(integerBetween(random, 20, 800))
    }
    await Promise.all(moves)
  })
  await operator.converge()
  for (const name of nodes.names) nodes.machine(name).powerOff()
  await operator.converge()
  await operator.startClients()
}

/** The node gives up its data, and joins as a new one. */
export async function setAside(step: FaultContext): Promise<void> {
  const { nodes, node } = step
  await step.makeDispensable()
  await step.restart('SIGTERM', () => nodes.command('recover', 'set-aside', nodes.dataDir(node)))
}

/** A node with the only copy of a partition gives up its data. `repair --forget` must keep that copy. */
export async function setOnlyCopyAside(step: FaultContext): Promise<void> {
  const { operator, nodes } = step
  const [partition] = [...operator.live].find(([, { replicas }]) => replicas === 1) ?? []
  if (partition === undefined) throw new NotApplicable('every partition has several copies')
  await operator.resumeDrained()
  const node = (step.node = step.choose(operator.placement(partition).holders))
  await operator.evacuate(node, partition)
  operator.expectEmptyTrash(node)
  await nodes.stop(node)
  const words = ['recover', 'set-aside', nodes.dataDir(node), '--json', '--yes']
  const output = await succeed(nodes, ...words)
  const copy = path.join((JSON.parse(output) as { directory: string }).directory, partition)
  nodes.launch(node)
  await eventually(`${node} has joined again`, () => nodes.replicas(node))
  await sleep(3_000)
  await nodes.command('repair', '--forget')
  if (!existsSync(copy)) throw new Violation(`the last copy of ${partition} was deleted`)
  await deletePartition(operator, partition)
  await createPartition(operator, partition, 1)
}

/** The node loses its disk, and is seeded from the backup ("Seed a node that lost its disk"). */
export async function rejoin(step: FaultContext): Promise<void> {
  const { operator, nodes, node } = step
  await step.makeDispensable()
  await eventually('default takes a snapshot', async () => {
    const { code, stderr } = await nodes.command('snapshot', 'create')
    expect(code === 0, stderr)
  })
  await createBackup(operator, 'default')
  await step.restart('SIGKILL', async () => {
    nodes.wipe(node)
    const flags = ['--as=rejoin', '--partition=default', `--to=${nodes.dataDir(node)}`]
    await succeed(nodes, 'backup', 'restore', nodes.backupDir, ...flags)
  })
}

/** Prunes the backup beside the running cluster. The log before a new snapshot must go, and the newest state must stay. */
export async function prune(step: FaultContext): Promise<void> {
  const { operator, nodes, partition } = step
  const { workload } = step.livePartition()
  await operator.thaw(partition)
  const oldIndex = await createBackup(operator, partition)
  await workload.write(2)
  // A later leader uploads its own snapshots, and a follower may not have applied those writes yet.
  for (const node of step.holders) {
    await eventually(`${node} takes a snapshot of ${partition} after ${oldIndex}`, async () => {
      const { index } = (await nodes.ask([node], (client) =>
        client.operate(partition, { operation: 'snapshot' }),
      )) as { index: number }
      expect(index > oldIndex, `it ends at entry ${index}`)
    })
  }
  await workload.write(2)
  const acknowledged = (await backUpCluster(operator)).get(partition)!
  await sleep(integerBetween(step.random, 1_000, 3_000))
  const retention = anyOf(step.random, ['--keep=1s', '--keep-snapshots=1'])
  await succeed(nodes, 'backup', 'prune', nodes.backupDir, retention)
  await succeed(nodes, 'backup', 'verify', nodes.backupDir)
  const restore = (...flags: readonly string[]): string[] => [
    ...['backup', 'restore', nodes.backupDir, `--partition=${partition}`, '--json'],
    ...[`--to=${nodes.dataDir(nodes.nextCopyName())}`, ...flags],
  ]
  const index = numberIn(await succeed(nodes, ...restore()), 'index')
  check(index >= acknowledged, `the pruned backup ends at entry ${index}, before ${acknowledged}`)
  if (retention !== '--keep-snapshots=1') return
  const { code } = await nodes.command(...restore(`--index=${oldIndex}`))
  check(code !== 0, `the pruned backup of ${partition} still has entry ${oldIndex}`)
}

/** Rolls a partition of the running cluster back to a point in time ("Roll a partition back"). */
export async function rollBackToTime(step: FaultContext): Promise<void> {
  const { operator, partition } = step
  const { workload } = step.livePartition()
  if (step.hadWrongClock) throw new NotApplicable('--at needs synchronized clocks')
  await operator.thaw(partition)
  await operator.resumeDrained()
  const keptIndex = await createBackup(operator, partition)
  const atMs = Date.now()
  await sleep(100)
  await workload.write(10)
  const laterIndex = await createBackup(operator, partition)
  // The checks must know which history a write belongs to.
  await operator.stopClients()
  let index = 0
  await operator.administer(`roll ${partition} back`, async (cluster, options) => {
    index = (await cluster.rollBackPartition({ partition, atMs, ...options })).index
  })
  if (index < keptIndex || index >= laterIndex) {
    throw new Violation(`--at restored entry ${index}, but the backup then ended at ${keptIndex}`)
  }
  workload.abandon(index, 'removed')
  await operator.startClients()
}
