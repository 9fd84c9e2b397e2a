import type { Facts, IntactCopyFacts } from './facts.js'
import { row, when } from './reason-row.js'
import { forceCommand, formatSpan } from './remedies.js'

/** The rows of the table in reasons.ts that compare a node with the others. */
export const peerReasons = {
  'majority-damaged': row({
    rank: 'data',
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
    rank: 'degraded',
    canWait: true,
    meaning: "The node's clock is more than 2 s away from those of at least half of the nodes.",
    check: null,
    errors: [],
    find: ({ clockSkew = null, node }) =>
      when(clockSkew !== null, node, clockSkew ?? { aheadMs: 0, others: [] }),
    sentence: ({ aheadMs, others }, node) =>
      `The clock of ${node} is ${formatSpan(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} that of ${others.join(' and ')}`,
    help: 'Synchronize the clock of NODE (NTP), and check with `clustor why NODE`. Certificates and point-in-time restores depend on it.',
  }),
  'time-ahead': row({
    rank: 'note',
    canWait: true,
    meaning:
      "The time of a typed partition with timers is more than 2 s ahead of its leader's clock, because a clock was ahead earlier.",
    check: null,
    errors: [],
    find: ({ timesAhead = [] }) =>
      timesAhead.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, aheadMs }, node) =>
      `The time of ${partition} is ${formatSpan(aheadMs)} ahead of the clock of ${node}, so its timers are late by up to that much`,
    help: "Synchronize the clocks (NTP). A partition's time never goes back: it stands still until the clock has caught up, which `clustor why NODE` shows.",
  }),
} as const

function continueFrom(
  { partition, lastIndex, alsoIntact, unheard }: IntactCopyFacts,
  { node, site }: Facts,
): string {
  const first =
    unheard.length === 0
      ? ''
      : `If you can, start ${unheard.join(' and ')} first and ask again: a more advanced copy may be there. `
  const compare =
    alsoIntact.length === 0
      ? ''
      : ` There is also an intact copy on ${alsoIntact.join(' and ')}; none is more advanced than this one.`
  return `${first}To continue from this copy, stop ${node}, run \`${forceCommand(site, partition)}\` on its machine, and start ${node} again. The other replicas are then replaced automatically. Entries after ${lastIndex}, if the others had any, are lost. Delete nothing.${compare}`
}
