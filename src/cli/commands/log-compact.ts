import type { Command } from 'commander'
import type { CommandContext } from '../context.js'
import { printAnswers } from '../each-node.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { formatSize } from '../quantities.js'
import { askWithProgress } from '../snapshot-work.js'

interface Compaction {
  readonly firstIndex: number
  readonly freedBytes: number
  readonly keepsLog?: string
}

/** `clustor log compact`: the one command of its family that talks to running nodes. */
export function addLogCompact(log: Command, context: CommandContext): void {
  const command = log
    .command('compact')
    .description('remove the segments that snapshots cover, on running nodes')
  addClientFlags(command, context).action(async (flags: ClientFlags) => {
    const answers = await askWithProgress<Compaction>({ operation: 'compact' }, flags, context)
    const row = ({ firstIndex, freedBytes, keepsLog = '' }: Compaction): string[][] => [
      [String(firstIndex), formatSize(freedBytes), keepsLog],
    ]
    printAnswers(answers, ['first entry', 'freed', 'kept'], row, { flags, output: context.output })
  })
}
