/** `clustor backup rollback`: rolls one partition of the running cluster back. */
import type { Command } from 'commander'

import { ClustorError } from '../../base/errors.js'
import { confirm } from '../confirmation.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { describeRollback } from '../rollback-preview.js'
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
  const request = { partition, index, atMs, retainLogMs, timeoutMs }
  await administer(flags, context, async (cluster) => {
    const preview = flags.yes
      ? null
      : await cluster.previewRollback(request).catch(unlessUnknownCall)
    if (!flags.yes) {
      if (preview !== null) output.note(describeRollback(preview))
      for (const warning of preview?.warnings ?? []) output.note(`warning: ${warning}`)
      output.note(`All later writes to ${partition} are abandoned. Other partitions are untouched.`)
      await confirm(partition, { input: process.stdin, output: process.stderr, signal })
    }
    const done = await cluster.rollBackPartition({ ...request, endsEpoch: preview?.endsEpoch })
    // A node of version 0.2.0 does not report it.
    if (Object.hasOwn(done, 'abandonedCount')) output.note(describeRollback(done))
    for (const warning of done.warnings) output.note(`warning: ${warning}`)
    const line = `rolled ${partition} back to entry ${done.index} on ${done.node}; to wait for the other replicas, run clustor repair --wait`
    return { line, json: { partition, ...done } }
  })
}

/** A node of version 0.2.0 has no preview. */
function unlessUnknownCall(error: unknown): null {
  if (error instanceof ClustorError && error.message.includes('previewRollback')) return null
  throw error
}
