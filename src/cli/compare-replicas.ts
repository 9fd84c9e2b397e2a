import { ClustorError } from '../client.js'
import type { ClusterAdministration } from '../client.js'
import { connectToAny, unlessInterrupted } from './connect.js'
import type { CommandContext } from './context.js'
import type { ClientFlags } from './flags.js'

type Comparison = Awaited<ReturnType<ClusterAdministration['compareReplicas']>>

/** Compares the replicas of a partition after work on its snapshots, which must not fail because they cannot be compared.
 *  @returns whether they differ. */
export async function compareReplicas(
  flags: ClientFlags,
  context: CommandContext,
): Promise<boolean> {
  const { output } = context
  if (flags.partition.startsWith('_')) return false
  try {
    const comparison = await ask(flags, context)
    const { replicas, differing } = comparison
    for (const { node, problem } of replicas) {
      if (problem !== null && !flags.json) output.note(`${node} was not compared: ${problem}`)
    }
    const line = describe(comparison)
    if (flags.json && differing.length > 0) output.json({ comparison })
    else if (!flags.json && line !== null) output.line(line)
    return differing.length > 0
  } catch (error) {
    if (!(error instanceof ClustorError)) throw error
    if (!flags.json) output.note(`the replicas were not compared: ${error.message}`)
    return false
  }
}

async function ask(flags: ClientFlags, context: CommandContext): Promise<Comparison> {
  const client = await connectToAny(flags, context)
  try {
    const { partition, timeout: timeoutMs } = flags
    const comparing = client.cluster.compareReplicas({ partition, timeoutMs })
    return await unlessInterrupted(comparing, client, context)
  } finally {
    await client.close()
  }
}

/** Null if there was nothing to compare. */
function describe({ partition, index, replicas, differing }: Comparison): string | null {
  if (differing.length > 0) {
    return `the state of ${partition} differs on ${differing.join(', ')} at entry ${index}; clustor why shows the remedy`
  }
  const compared = replicas.filter(({ digest }) => digest !== null).map(({ node }) => node)
  return compared.length < 2 ? null : `${compared.join(', ')} have the same state at entry ${index}`
}
