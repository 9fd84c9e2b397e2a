/** `clustor backup rollback`: rolls one partition of the running cluster back. */
import type { Command } from 'commander'

import { confirm } from '../confirmation.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { workTimeoutMs } from '../snapshot-work.js'
import { administer } from './nodes.js'

interface RollbackFlags extends ClientFlags {
  readonly index?: number
  readonly at?: number
  readonly retainLog?: number
  readonly yes?: true
}

export function addRollbackFlags(command: Command, context: CommandContext): void {
  addClientFlags(command.option('--yes', 'skip the confirmation'), context, workTimeoutMs).action(
    (flags: RollbackFlags) => rollBack(flags, context),
  )
}

async function rollBack(flags: RollbackFlags, context: CommandContext): Promise<void> {
  const { partition, index, at: atMs, retainLog: retainLogMs, timeout: timeoutMs } = flags
  const { output, signal } = context
  if (!flags.yes) {
    output.note(`All later writes to ${partition} are abandoned. Other partitions are untouched.`)
    await confirm(partition, { input: process.stdin, output: process.stderr, signal })
  }
  await administer(flags, context, async (cluster) => {
    const done = await cluster.rollBackPartition({ partition, index, atMs, retainLogMs, timeoutMs })
    for (const warning of done.warnings) output.note(`warning: ${warning}`)
    const line = `rolled ${partition} back to entry ${done.index} on ${done.node}; clustor repair --wait follows the other replicas`
    return { line, json: { partition, ...done } }
  })
}
