/** Backup, restore and rollback (docs/guide/backup.md). */
import { mkdirSync, mkdtempSync, renameSync } from 'node:fs'
import path from 'node:path'

import type { Operator } from '../operator.js'
import type { StepContext } from '../step-context.js'
import { eventually, expect, Violation } from '../violation.js'
import { numberIn, succeed } from './commands.js'

/** A role that every cluster gets when it is founded, and that a restore must keep. */
export const knownRole = { name: 'DNS:app.example', role: 'client' } as const

/** The writes that a rollback undoes, besides those of the running clients. */
const undoneWriteCount = 30

/** A backup that was reported as created must restore up to the reported entry. */
export async function backup(step: StepContext): Promise<void> {
  const { operator, nodes, partition } = step
  step.livePartition()
  const scratch = mkdtempSync(path.join(nodes.directory, 'scratch-'))
  if (step.variant === 'new disk') {
    operator.journal.write('operator', 'replace the backup directory with an empty one')
    renameSync(nodes.backupDir, path.join(scratch, 'old-backup'))
    mkdirSync(nodes.backupDir, { recursive: true })
  }
  let index = 0
  await step.disturbed(async () => {
    index = await createBackup(operator, partition)
  })
  const flags = [`--partition=${partition}`, `--to=${path.join(scratch, 'data')}`, '--json']
  const output = await succeed(nodes, 'backup', 'restore', nodes.backupDir, ...flags)
  const restored = numberIn(output, 'index')
  if (restored < index) {
    throw new Violation(`the backup of ${partition} ends at entry ${restored}, not at ${index}`)
  }
}

/** All nodes are lost, and a new cluster continues from the backup ("Catastrophic recovery"). */
export async function restore(step: StepContext): Promise<void> {
  const { operator, nodes } = step
  const indexes = new Map<string, number>()
  for (const name of operator.live.keys()) indexes.set(name, await createBackup(operator, name))
  await Promise.all(nodes.names.map((name) => operator.discard(name)))
  await operator.stopClients()
  for (const [name, index] of indexes) operator.live.get(name)?.workload.abandon(index, 'uncertain')
  const { backupDir } = nodes
  nodes.renameCluster()
  step.node = await nodes.add('lone')
  const flags = [`--to=${nodes.dataDir(step.node)}`, `--cluster=${nodes.cluster}`]
  await succeed(nodes, 'backup', 'verify', backupDir)
  await succeed(nodes, 'backup', 'restore', backupDir, ...flags)
  await nodes.start(step.node)
  await operator.startClients()
  await operator.converge()
  await eventually('the restored cluster has the roles of the old one', async () => {
    const roles = await nodes.ask(nodes.names, ({ cluster }) => cluster.roles())
    expect(roles[knownRole.name] === knownRole.role, `it has ${JSON.stringify(roles)}`)
  })
  await operator.grow(3)
}

/** Rolls one partition back to an index. The other partitions must lose nothing. */
export async function rollback(step: StepContext): Promise<void> {
  const { operator, nodes, partition } = step
  const { workload } = step.livePartition()
  await operator.thaw(partition)
  await operator.resumeDrained()
  const index = await createBackup(operator, partition)
  await workload.write(undoneWriteCount)
  await createBackup(operator, partition)
  await Promise.all(nodes.names.map((name) => nodes.stop(name)))
  workload.abandon(index, 'removed')
  const words = (node: string): string[] => [
    ...['backup', 'restore', nodes.backupDir, '--as=replace', '--yes'],
    ...[`--partition=${partition}`, `--index=${index}`, `--to=${nodes.dataDir(node)}`],
  ]
  // A node that does not hold the partition may refuse.
  const isDone =
    !step.holders.includes(step.node) && (await nodes.command(...words(step.node))).code === 0
  const first = isDone || step.holders.includes(step.node) ? step.node : step.choose(step.holders)
  if (!isDone) await succeed(nodes, ...words(first))
  await nodes.start(first)
  await Promise.all(nodes.names.filter((name) => name !== first).map((name) => nodes.start(name)))
}

/** @returns the last entry in the backup, which covers every write acknowledged before the call. */
async function createBackup({ nodes, live }: Operator, partition: string): Promise<number> {
  const acknowledged = live.get(partition)?.workload.lastVersion ?? 0
  const index = await eventually(`backup create succeeds for ${partition}`, async () => {
    const flags = [`--partition=${partition}`, '--timeout=20s', '--json']
    const { code, stdout, stderr } = await nodes.command('backup', 'create', ...flags)
    expect(code === 0, `${stderr}${stdout}`.trim())
    return numberIn(stdout, 'index')
  })
  if (index >= acknowledged) return index
  throw new Violation(
    `backup create stopped at entry ${index} of ${partition}, before the acknowledged ${acknowledged}`,
  )
}
