import { row, when } from './reason-row.js'

/** The rows of the table in reasons.ts that are about data that a node has stopped serving. */
export const copyReasons = {
  'node-halted': row({
    meaning:
      'The node has stopped serving: its former cluster has dialled it, or its data directory is gone.',
    check: 'lifecycle',
    errors: [],
    find: ({ halted = null, node }) => when(halted !== null, node, { halted }),
    sentence: ({ halted }) => halted ?? '',
    help: 'Follow those steps without deleting anything, and check the result with `clustor nodes list`.',
  }),
  'copy-kept': row({
    canWait: true,
    meaning:
      'A copy in `damaged-<ms>/` or an expired one in `trash/` is not known to be redundant.',
    check: null,
    errors: [],
    find: ({ keptCopies = [] }) =>
      keptCopies.map((evidence) => ({
        subject: evidence.partition,
        evidence,
      })),
    sentence: ({ partition, directory, why }, node) =>
      `${node} keeps ${directory}, which may be the last copy of writes to ${partition}: ${why}`,
    help: 'Do not delete it while the partition lacks a leader. `clustor recover compare DATA_DIRS` ranks it with the other copies.',
  }),
} as const
