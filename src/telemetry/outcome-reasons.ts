import type { Activity, Facts, PartitionFacts, ProgressFacts, SettingDifference } from './facts.js'
import { row } from './reason-row.js'
import { formatSpan, listOf } from './remedies.js'

interface ActivityRow {
  /** Completes "n1 has not …". */
  readonly verb: string
  /** Whether another reason names the cause on this node. */
  readonly isExplained: (partition: PartitionFacts) => boolean
  readonly help: string
}

const activityTable: Readonly<Record<Activity, ActivityRow>> = {
  commit: {
    verb: 'committed a write to',
    isExplained: ({ diskFull, stalledMs }) => diskFull !== null || stalledMs > 0,
    help: 'Check the disks and the network of its replicas; `clustor status --partition PARTITION` shows which lag.',
  },
  apply: {
    verb: 'applied an entry of',
    isExplained: () => false,
    help: 'Check whether `apply` waits for something, such as a lock or another service, then restart the node. `clustor status --partition PARTITION` shows its progress.',
  },
  snapshot: {
    verb: 'completed a snapshot of',
    isExplained: ({ snapshotError }) => snapshotError !== null,
    help: 'Its log keeps growing. `clustor snapshot create --partition PARTITION` retries, and shows any error.',
  },
  backup: {
    verb: 'backed up',
    isExplained: ({ backupError }) => backupError !== null,
    help: 'Check `backupTo` on that node. `clustor backup create --partition PARTITION` retries, and shows any error.',
  },
}

function overdueOf({ progress = [], partitions }: Facts): ProgressFacts[] {
  return progress.filter(({ isOverdue, activity, partition }) => {
    const facts = isOverdue && partitions.find((each) => each.partition === partition)
    return typeof facts === 'object' && !activityTable[activity].isExplained(facts)
  })
}

/** The rows of the table in reasons.ts that report a symptom without knowing its cause. */
export const outcomeReasons = {
  'writes-failing': row({
    meaning:
      'Every write to a partition has failed, in three or more different seconds, most recently within the last 10 s. Overload and rejections by a command do not count.',
    check: null,
    errors: [],
    find: ({ failingWrites = [] }) =>
      failingWrites.map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ partition, count, error, code }, node) =>
      `The last ${count} writes to ${partition} on ${node} have failed, most recently with: ${error} (${code})`,
    help: 'Fix that error; docs/reference/errors.md explains its code. `clustor status --partition PARTITION` shows the replicas.',
  }),
  'progress-overdue': row<ProgressFacts>({
    meaning:
      'Work has waited without progress: a commit for 30 s, an apply for 60 s, a snapshot for 10 min, or a backup for six times `backupLagMs` and at least 60 s.',
    check: null,
    errors: [],
    find: (facts) =>
      overdueOf(facts).map((evidence) => ({ subject: evidence.partition, evidence })),
    sentence: ({ activity, partition, ageMs, wantedIndex, lastError }, node) =>
      `${node} has not ${activityTable[activity].verb} ${partition} for ${formatSpan(ageMs)}, although entries up to ${wantedIndex} are waiting; ${lastError === undefined ? 'no error was reported' : `the last error was: ${lastError}`}`,
    help: 'It depends on the work; `clustor status --partition PARTITION` shows its progress.',
    helpOf: ({ activity, partition }) =>
      activityTable[activity].help.replace('PARTITION', partition),
  }),
} as const

export const differenceSentence = ({ option, values }: SettingDifference): string =>
  `${option} differs between the nodes: ${values.map(({ value, nodes }) => `${value} on ${listOf(nodes)}`).join('; ')}`

export const settingReasons = {
  'setting-differs': row<SettingDifference>({
    // Nodes with and without certificates cannot connect at all.
    rank: ({ option }) => (option === 'tls' ? 'fault' : 'degraded'),
    meaning:
      'A [setting that must agree or that protects data](configuration.md#compared-settings) differs between running nodes.',
    check: null,
    errors: [],
    find: ({ differences = [] }) =>
      differences.map((evidence) => ({ subject: evidence.option, evidence })),
    sentence: differenceSentence,
    help: 'During a rolling change, continue with the remaining nodes. Otherwise correct the setting on the node that differs, and restart it; `clustor wait --ready` shows when it is back.',
  }),
} as const
