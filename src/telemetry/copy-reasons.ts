import { row, when } from './reason-row.js'

/** What a node knows of data that it has stopped serving. */
export interface CopyFacts {
  /** Why the node has stopped all its partitions, with the remedy. */
  readonly halted?: string | null
  /** Copies that were set aside or trashed, and may be the last ones. */
  readonly keptCopies?: readonly {
    readonly partition: string
    readonly directory: string
    readonly why: string
  }[]
}

/** The rows of the table in reasons.ts that are about those facts. */
export const copyReasons = {
  'node-halted': row({
    meaning:
      'The node has stopped serving: its former cluster has dialled it, or its data directory is gone.',
    check: 'lifecycle',
    errors: [],
    find: (facts) => {
      const { halted = null }: CopyFacts = facts as CopyFacts
      return when(halted !== null, facts.node, { halted })
    },
    sentence: ({ halted }) => halted ?? '',
    help: 'Follow those steps without deleting anything, and check the result with `clustor nodes list`.',
  }),
  'copy-kept': row({
    canWait: true,
    meaning:
      'A copy in `damaged-<ms>/` or an expired one in `trash/` is not known to be redundant.',
    check: null,
    errors: [],
    find: (facts) =>
      ((facts as CopyFacts).keptCopies ?? []).map((evidence) => ({
        subject: evidence.partition,
        evidence,
      })),
    sentence: ({ partition, directory, why }, node) =>
      `${node} keeps ${directory}, which may be the last copy of writes to ${partition}: ${why}`,
    help: 'Do not delete it while the partition lacks a leader. `clustor recover compare` ranks it with the other copies.',
  }),
} as const
