import { ClustorError, KeyValueMachine, Node } from '../../src/index.js'
import type { MembershipChange, NodeOptions } from '../../src/index.js'

// One node of a cluster as a process of its own, until its parent ends it or goes away.
const options = JSON.parse(process.argv[2] ?? '{}') as NodeOptions

process.once('disconnect', () => process.exit(0))
// Ctrl-C is for the parent, which ends the run in good order.
process.on('SIGINT', () => undefined)
const node = await Node.open({
  // Hosts in network namespaces have addresses that look like those of other machines.
  insecure: true,
  ...options,
  onProblem: (error) => {
    if (error.code === 'ERR_INVARIANT' || error.code === 'ERR_APPLY_FAULT') console.error(error)
    if (process.connected) process.send?.({ problem: error.code })
  },
})
const partition = await node.openPartition('default', { stateMachine: () => new KeyValueMachine() })
process.on('message', (message: 'close' | MembershipChange) => {
  const done = message === 'close' ? close() : change(message)
  done.catch((error: unknown) => {
    console.error(error)
    process.exit(1)
  })
})
process.send?.('ready')

/** Nothing of a closed node keeps the process alive: it ends by itself once the parent's channel is let go. */
async function close(): Promise<void> {
  await node.close()
  process.removeAllListeners('disconnect')
  process.disconnect?.()
}

/** Tries again while only the moment does not admit the change. */
async function change(wanted: MembershipChange): Promise<void> {
  for (;;) {
    try {
      const { incoming } = await partition.changeMembership(wanted)
      process.send?.({ incoming })
      return
    } catch (error) {
      if (!(error instanceof ClustorError) || !error.retryable) throw error
      await partition.nextChange()
    }
  }
}
