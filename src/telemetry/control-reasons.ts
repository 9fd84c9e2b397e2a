import { controlState } from './control-age.js'
import { inPartitions, row, when } from './reason-row.js'
import { logCommand, reopeningHelp } from './remedies.js'

/** Longer than any election. */
const silentMsMin = 3_000

const restartHelp = (node: string, verifyCommand: string): string =>
  `Fix the cause, check the log on ${node} with \`${verifyCommand}\`, and restart the node with its data. Until then it has no vote in \`_control\`, and misses changes to nodes, partitions, keys and roles, so send commands to another node. Delete nothing. If the log is corrupt and no other node has a copy, save your data before the restart.`

/** The rows of the table in reasons.ts that are about the control plane and what it decides. */
export const controlReasons = {
  'control-replica-stopped': row({
    rank: 'fault',
    meaning: "A node's replica of `_control` has stopped, for example after a disk error.",
    // The node's other partitions still serve.
    check: null,
    errors: [],
    find: ({ controlError: error = null, failedReplicas = [] }) => {
      const hasOtherReason = failedReplicas.some(({ partition }) => partition === '_control')
      return when(error !== null && !hasOtherReason, '_control', { error })
    },
    sentence: ({ error }, node) => `_control stopped on ${node}: ${error}`,
    help: `After a disk error, the node reopens it by itself. Otherwise: ${restartHelp('NODE', 'clustor log verify DATA_DIR/_control')}`,
    helpOf: (_, facts) =>
      reopeningHelp(facts, '_control') ??
      restartHelp(facts.node, logCommand('verify', facts.site, '_control')),
  }),
  'control-plane-silent': row({
    meaning:
      'No contact with a leader of `_control` for 3 s. The local copy is `Fresh`, then `Cached` after 60 s, `Stale` after 150 s and `Expired` after 300 s.',
    check: null,
    errors: ['ERR_CONTROL_UNAVAILABLE'],
    find: ({ controlAgeMs, node }) => {
      const { state } = controlState(controlAgeMs)
      return when(controlAgeMs >= silentMsMin, node, { ageMs: controlAgeMs, state })
    },
    sentence: ({ ageMs, state }, node) =>
      `${node} has had no contact with a control plane leader for ${Math.round(ageMs / 1_000)} s (its copy is ${state}); nodes, partitions, keys and roles cannot be changed`,
    help: 'Check that a majority of the voters of `_control` is running: `clustor nodes list`. Keep every data directory.',
  }),
  'strict-fallback': row({
    meaning:
      'No durability proof could be stored for six times `proofMs`; with `readGate = "proven"`, at the last attempt.',
    check: null,
    errors: [],
    find: ({ proofs, readGate }) => {
      // The cause is the same for all of them, and there may be thousands.
      const [first, ...others] = proofs.filter(
        ({ state, loss }) => state === 'LocalOnly' && loss === null,
      )
      if (first === undefined) return []
      return [
        {
          subject: first.partition,
          evidence: { ...first, otherPartitions: others.length, readGate },
        },
      ]
    },
    sentence: ({ partition, otherPartitions, readGate }, node) =>
      `${node} cannot store a durability proof of ${partition}${otherPartitions > 0 ? ` and ${otherPartitions} more` : ''}; writes continue, and ${readGate === 'proven' ? 'reads of unproven entries are refused' : 'so do reads'}`,
    help: 'Check that a majority of the voters of `_control` is running: `clustor nodes list`.',
  }),
  'history-lost': row({
    rank: 'data',
    meaning:
      'A partition has lost an entry that one of its replicas has committed, or for which `_control` holds a durability proof.',
    check: null,
    errors: [],
    find: ({ proofs, failedReplicas = [] }) =>
      [
        ...proofs.filter(({ loss }) => loss !== null),
        ...failedReplicas.flatMap(({ partition, error, isLoss }) =>
          isLoss ? { partition, loss: `partition ${partition} has stopped, because ${error}` } : [],
        ),
      ].map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ loss }, node) => `${node} has detected lost acknowledged writes: ${loss}`,
    help: 'Stop the nodes, delete nothing, and find the newest copy by running `clustor recover compare DATA_DIR` on each. Force the recovery from that copy (docs/specification.md, "Lost quorum"), or restore a backup.',
  }),
  'key-epoch-missing': row({
    rank: 'fault',
    meaning: 'A node cannot write with the key epoch that the cluster has activated.',
    check: null,
    errors: [],
    find: ({ keyProblem, node }) => when(keyProblem !== null, node, { keyProblem }),
    sentence: ({ keyProblem }, node) =>
      `${node} cannot use the active key epoch of the cluster: ${keyProblem}`,
    help: 'Copy the current key file to the node; no restart is needed. `clustor keys status` compares the nodes.',
  }),
  'upgrade-unfinished': row({
    meaning: 'The node knows feature gates that the cluster does not use yet.',
    check: null,
    errors: ['ERR_GATE_CLOSED'],
    find: ({ closedGates }) => when(closedGates.length > 0, 'cluster', { closedGates }),
    sentence: ({ closedGates }) =>
      `An upgrade is not finalized: the cluster does not use ${closedGates.join(', ')} yet`,
    help: '`clustor upgrade status` shows what is left. `clustor upgrade finalize` completes the upgrade and rules out a downgrade.',
  }),
  'adoption-pending': row({
    meaning: 'The cluster was founded without `_control`, and has not adopted it yet.',
    check: null,
    errors: [],
    canWait: true,
    find: ({ awaitsAdoption = false }) => when(awaitsAdoption, 'cluster', {}),
    sentence: () =>
      'The cluster has no control plane yet, so it cannot remove nodes, revoke certificates or open feature gates',
    help: 'Once every node is upgraded, `clustor upgrade finalize` creates it and rules out a downgrade.',
  }),
  'placement-waits': row({
    meaning: "A change of a partition's placement is blocked.",
    check: null,
    errors: [],
    find: inPartitions(({ placementWaitsFor }) => placementWaitsFor),
    sentence: ({ partition, value }) =>
      `${partition} has not reached its target placement: ${value}`,
    help: 'The change continues once the replicas it needs are running and have caught up; `clustor members --partition PARTITION` shows them.',
  }),
  'barrier-waits': row({
    meaning: 'An activation barrier waits for partitions to warm up, or has expired.',
    check: null,
    errors: [],
    find: ({ barriers }) => barriers.map((evidence) => ({ subject: evidence.id, evidence })),
    sentence: ({ id, state, missing }) =>
      `The activation barrier ${id} is ${state}; not warm: ${missing.join(', ') || 'none'}`,
    help: "`/warmup` shows each replica's progress. Check that the nodes are running: `clustor nodes list`.",
  }),
  'node-idle': row({
    meaning: 'The node is drained, or is leaving the cluster.',
    check: null,
    errors: [],
    find: ({ state, node }) => when(state !== 'active', node, { state }),
    sentence: ({ state }, node) => `${node} is ${state} and does not lead any partition`,
    help: 'To return it to service, run `clustor nodes resume NODE`.',
    helpOf: ({ state }, { node }) =>
      state === 'leaving'
        ? `Stop it once \`clustor nodes list\` no longer shows it. Until then, \`clustor nodes resume ${node}\` cancels the removal.`
        : null,
  }),
  'node-underused': row({
    rank: 'note',
    canWait: true,
    meaning:
      'The node holds or leads at most a quarter as many partitions as another node, and at least eight fewer.',
    check: null,
    errors: [],
    find: ({ underuse, node }) => (underuse ? [{ subject: node, evidence: underuse }] : []),
    sentence: ({ what, own, crowded, count }, node) =>
      what === 'replicas'
        ? `${node} holds ${own} of the placed partitions, while ${crowded} holds ${count}`
        : `${node} leads ${own} of its partitions, while ${crowded} leads ${count} of them`,
    help: '`clustor rebalance` spreads replicas and leaders evenly; `clustor rebalance --dry-run` shows what it would do.',
  }),
  frozen: row({
    meaning: 'A partition is frozen.',
    check: null,
    errors: ['ERR_FROZEN'],
    find: inPartitions(({ frozen }) => frozen),
    sentence: ({ partition, value }) =>
      `${partition} refuses all writes: it is frozen with fence epoch ${value}`,
    help: 'When the freeze is no longer needed, run `clustor partitions thaw PARTITION`.',
  }),
} as const
