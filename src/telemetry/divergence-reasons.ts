import type { DivergenceFacts } from './facts.js'
import { row } from './reason-row.js'

const fixCause = 'If `apply` is not deterministic, deploy a fix first.'

/** The row of the table in reasons.ts that is about the comparison of replicas. */
export const divergenceReasons = {
  'replicas-differ': row<DivergenceFacts>({
    rank: 'data',
    meaning:
      'Replicas of a partition had [different states](../explanation/divergence.md) at the same index.',
    check: null,
    errors: [],
    find: ({ divergences = [] }) =>
      divergences.map(({ partition, index, majority, differing }) => ({
        subject: partition,
        evidence: { partition, index, majority, differing },
      })),
    sentence: ({ partition, index, majority, differing }) =>
      majority.length === 0
        ? `The state of ${partition} differs between ${differing.join(', ')} at index ${index}, and no state has a majority`
        : `The state of ${partition} on ${differing.join(', ')} differs from that of the majority (${majority.join(', ')}) at index ${index}`,
    help: `${fixCause} Then run \`clustor rebuild --partition PARTITION\`; the replaced copies are kept.`,
    helpOf: ({ partition, majority, differing }) => {
      if (majority.length > 0) return null
      const commands = differing.map(
        (node) => `\`clustor rebuild --partition ${partition} --source ${node}\``,
      )
      return `${fixCause} Then choose the state to keep: ${commands.join(' or ')}. The replaced copies are kept.`
    },
  }),
}
