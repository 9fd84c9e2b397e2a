import type { Command } from 'commander'
import { compareReplicas } from '../compare-replicas.js'
import type { CommandContext } from '../context.js'
import { askEachNode, printAnswers } from '../each-node.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { formatAge, formatSize } from '../quantities.js'
import { askWithProgress, workTimeoutMs } from '../snapshot-work.js'

/** `clustor snapshot`: what every node keeps of a partition besides its log. */
export function addSnapshot(program: Command, context: CommandContext): void {
  const snapshot = program.command('snapshot').description('create, list and verify snapshots')
  const add = (name: string, description: string, run: Run): void => {
    const command = addClientFlags(
      snapshot.command(name).description(description),
      context,
      workTimeoutMs,
    )
    command.action((flags: ClientFlags) => run(flags, context))
  }
  add('create', 'take a snapshot and compact the log on each endpoint', create)
  add('list', 'list the snapshots of each endpoint, newest first', list)
  add('verify', 'check every byte; exit code 1 if one is corrupt or replicas differ', verify)
}

type Run = (flags: ClientFlags, context: CommandContext) => Promise<void>

interface Taken {
  readonly index: number
  readonly bytes: number
}

interface Found extends Taken {
  readonly takenMs: number
  readonly signed: boolean
  readonly encrypted: boolean
}

interface Judged extends Found {
  readonly damage: string | null
}

const create: Run = async (flags, context) => {
  const answers = await askWithProgress<Taken>({ operation: 'snapshot' }, flags, context)
  const row = ({ index, bytes }: Taken): string[][] => [[String(index), formatSize(bytes)]]
  printAnswers(answers, ['last entry', 'size'], row, { flags, output: context.output })
  await compareReplicas(flags, context)
}

const list: Run = async (flags, context) => {
  const answers = await askEachNode<readonly Found[]>({ operation: 'snapshots' }, flags, context)
  const head = ['last entry', 'size', 'age', 'protection']
  const rows = (found: readonly Found[]): string[][] => found.map(rowOf)
  printAnswers(answers, head, rows, { flags, output: context.output })
}

const verify: Run = async (flags, context) => {
  const operation = { operation: 'verify-snapshots' }
  const answers = await askWithProgress<readonly Judged[]>(operation, flags, context)
  const isDamaged = answers.some((each) => 'answer' in each && each.answer.some(hasDamage))
  if (isDamaged) context.exitCode = exitCodes.failed
  const head = ['last entry', 'size', 'age', 'protection', 'verdict']
  const rows = (found: readonly Judged[]): string[][] =>
    found.map((each) => [...rowOf(each), each.damage ?? 'intact'])
  printAnswers(answers, head, rows, { flags, output: context.output })
  if (await compareReplicas(flags, context)) context.exitCode = exitCodes.failed
}

const hasDamage = ({ damage }: Judged): boolean => damage !== null

function rowOf({ index, bytes, takenMs, signed, encrypted }: Found): string[] {
  const protection = [signed ? 'signed' : '', encrypted ? 'encrypted' : ''].filter(Boolean)
  const age = takenMs === 0 ? '-' : formatAge(Date.now() - takenMs)
  return [String(index), formatSize(bytes), age, protection.join(', ') || 'none']
}
