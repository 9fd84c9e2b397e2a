/** Backup, restore and rollback (docs/guide/backup.md). */
import { mkdirSync, mkdtempSync, renameSync } from 'node:fs'
import path from 'node:path'

import type { Nodes } from '../nodes.js'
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
  const indexes = await backUpCluster(operator)
  await Promise.all(nodes.names.map((name) => operator.discard(name)))
  await operator.stopClients()
  for (const [name, index] of indexes) operator.live.get(name)?.workload.abandon(index, 'uncertain')
  const { backupDir } = nodes
  nodes.renameCluster()
  step.node = await nodes.add('lone')
  const flags = [`--to=${nodes.dataDir(step.node)}`, `--cluster=${nodes.cluster}`]
  await succeed(nodes, 'backup', 'verify', backupDir)
  await succeed(nodes, 'backup', 'restore', backupDir, ...flags).catch((error: unknown) => {
    // An interrupted command is repeated, and may already have done all of its work.
    if (!String(error).includes('already holds a complete restore')) throw error
  })
  await nodes.start(step.node)
  await operator.startClients()
  await operator.converge()
  await eventually('the restored cluster has the roles of the old one', async () => {
    const roles = await nodes.ask(nodes.names, ({ cluster }) => cluster.roles())
    expect(roles[knownRole.name] === knownRole.role, `it has ${JSON.stringify(roles)}`)
  })
  await operator.grow(3)
}

/** Rolls one partition of the stopped cluster back to an index. The other partitions must lose nothing. */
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
  let hasConflict = false
  for (const name of nodes.names.filter((each) => each !== first)) {
    await nodes.start(name)
    if (!step.holders.includes(name)) continue
    hasConflict ||= (await untilFenced(nodes, name, { partition, first })) === 'conflict'
  }
  if (hasConflict) await abandonLaterWrites(step, index)
}

/** The remedy of `rollback-conflict`: a peer took a write after the last backup, which the restored node never got. */
async function abandonLaterWrites(step: StepContext, index: number): Promise<void> {
  const { operator, nodes, partition } = step
  // The checks must know which history a write belongs to.
  await operator.stopClients()
  const flags = [`--partition=${partition}`, `--index=${index}`, '--timeout=20s', '--yes']
  await eventually('the repeated rollback succeeds', async () => {
    const { code, stderr } = await nodes.command('backup', 'rollback', ...flags)
    expect(code === 0, stderr)
  })
  step.livePartition().workload.abandon(index, 'removed')
  await operator.startClients()
}

/** The operator sees the repair of a node, or, after a restart of that node, the new epoch. */
function untilFenced(
  nodes: Nodes,
  name: string,
  { partition, first }: Record<'partition' | 'first', string>,
): Promise<'fenced' | 'conflict'> {
  const epochOn = async (node: string): Promise<number | undefined> =>
    (await nodes.replicas(node)).find((each) => each.partition === partition)?.history?.epoch
  return eventually(`${name} has left the abandoned history of ${partition}`, async () => {
    const endpoint = `--endpoints=${nodes.settings(name).clientListen}`
    const { stdout } = await nodes.command('repair', endpoint, '--json')
    if (stdout.includes(`"partition":"${partition}"`)) return 'fenced'
    const reasons = await nodes.command('why', '--json')
    if (reasons.stdout.includes('"rollback-conflict"')) return 'conflict'
    expect((await epochOn(name)) === ((await epochOn(first)) ?? 0), 'it has not met the new one')
    return 'fenced'
  })
}

/** @returns for each partition, an entry that its backup must reach. */
export async function backUpCluster(operator: Operator): Promise<Map<string, number>> {
  const { nodes, live } = operator
  const indexes = new Map([...live].map(([name, { workload }]) => [name, workload.lastVersion]))
  const output = await runCreate(nodes)
  // Without `--partition`, earlier releases back up only `default`.
  const omitted = [...live.keys()].filter((name) => !output.includes(`"partition":"${name}"`))
  for (const name of omitted) await createBackup(operator, name)
  return indexes
}

/** @returns the last entry in the backup, which covers every write acknowledged before the call. */
export async function createBackup({ nodes, live }: Operator, partition: string): Promise<number> {
  const acknowledged = live.get(partition)?.workload.lastVersion ?? 0
  const index = numberIn(await runCreate(nodes, `--partition=${partition}`), 'index')
  if (index >= acknowledged) return index
  throw new Violation(
    `backup create stopped at entry ${index} of ${partition}, before the acknowledged ${acknowledged}`,
  )
}

/** Repeats `backup create` until it succeeds. @returns its JSON output. */
function runCreate(nodes: Nodes, ...flags: readonly string[]): Promise<string> {
  const words = ['backup', 'create', ...flags]
  return eventually(`${words.join(' ')} succeeds`, async () => {
    const { code, stdout, stderr } = await nodes.command(...words, '--timeout=20s', '--json')
    expect(code === 0, `${stderr}${stdout}`.trim())
    return stdout
  })
}
