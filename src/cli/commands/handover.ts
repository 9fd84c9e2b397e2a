import type { Command } from 'commander'

import type { ApplicationStatus } from '../../index.js'
import { connectToAny } from '../connect.js'
import type { CommandContext } from '../context.js'
import { addClientFlags } from '../flags.js'
import type { ClientFlags } from '../flags.js'

/** The active application may take `shutdownTimeoutMs` to end. */
const timeoutMsDefault = 30_000
/** Lets the node be the one that ends the wait, because it knows what is missing. */
const marginMs = 2_000

export function addHandover(program: Command, context: CommandContext): void {
  const command = program
    .command('handover <node>')
    .description('end the active application, and let the standby on this node take over')
  addClientFlags(command, context, timeoutMsDefault).action(
    async (node: string, flags: ClientFlags) => {
      const { output, signal } = context
      await using client = await connectToAny(flags, context)
      const operation = { operation: 'handover', node, timeoutMs: flags.timeout }
      const options = { timeoutMs: flags.timeout + marginMs, signal }
      const status = (await client.operate(null, operation, options)) as ApplicationStatus
      if (flags.json) output.json(status)
      else output.line(`the application on ${status.node} is active`)
    },
  )
}
