import { shellWord } from '../base/shell-word.js'
import type { IntactCopyFacts } from './facts.js'
import { row, when } from './reason-row.js'

/** The rows of the table in reasons.ts that a node finds by asking the other nodes. */
export const peerReasons = {
  'majority-damaged': row({
    meaning:
      'So many replicas of a partition are corrupt or missing that the intact ones cannot elect a leader. The node with the most advanced intact copy reports it.',
    check: null,
    errors: [],
    find: ({ intactCopies = [] }) =>
      intactCopies.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, damaged, lastIndex }, node) =>
      `${partition} cannot repair itself: its replica is corrupt or missing on ${damaged.join(' and ')}; ${node} has an intact copy, up to entry ${lastIndex}`,
    help: 'Stop the node with the intact copy, run `clustor recover force DATA_DIR/PARTITION --yes` there, and start it again. Delete nothing.',
    helpOf: continueFrom,
  }),
  'clock-differs': row({
    canWait: true,
    meaning: "The node's clock is more than 2 s away from those of at least half of the nodes.",
    check: null,
    errors: [],
    find: ({ clockSkew = null, node }) =>
      when(clockSkew !== null, node, clockSkew ?? { aheadMs: 0, others: [] }),
    sentence: ({ aheadMs, others }, node) =>
      `The clock of ${node} is ${formatSkew(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} that of ${others.join(' and ')}`,
    help: 'Synchronize the clocks (NTP), and check with `clustor why`. Certificates and restoring a backup to a time depend on them.',
  }),
} as const

function continueFrom({ directory, lastIndex, alsoIntact, unheard }: IntactCopyFacts): string {
  const first =
    unheard.length === 0
      ? ''
      : `If you can, start ${unheard.join(' and ')} first and ask again: a more advanced copy may be there. `
  const compare =
    alsoIntact.length === 0
      ? ''
      : ` There is also an intact copy on ${alsoIntact.join(' and ')}; \`clustor recover compare\` confirms which is the most advanced.`
  return `${first}To continue from this copy, stop NODE, run \`clustor recover force ${shellWord(directory)} --yes\` on its machine (with --keys FILE if the log is encrypted), and start NODE again. The other replicas are then replaced automatically. Entries after ${lastIndex}, if the others had any, are lost. Delete nothing.${compare}`
}

function formatSkew(ms: number): string {
  const seconds = Math.round(ms / 1_000)
  if (seconds < 120) return `${seconds} s`
  return seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`
}
