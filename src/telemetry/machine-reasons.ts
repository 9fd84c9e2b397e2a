import { shellWord } from '../base/shell-word.js'
import type { Facts, MachineProblemFacts } from './facts.js'
import { row } from './reason-row.js'

const problemsOf =
  (kind: MachineProblemFacts['kind']) =>
  ({ machineProblems = [] }: Facts): { subject: string; evidence: MachineProblemFacts }[] =>
    machineProblems
      .filter((problem) => problem.kind === kind)
      .map((evidence) => ({ subject: evidence.partition, evidence }))

const sameSqlite =
  'Run the same SQLite driver and version on all nodes, for example by finishing the upgrade of Node.js.'

/** Rows that can be read although the operator has asked for encryption come before everything else. */
const fileRank = ({ isDemanded = false }: MachineProblemFacts): 'data' | 'warning' =>
  isDemanded ? 'data' : 'warning'

const encryptionRemedies = {
  driver:
    'Let `connect` return a connection of `node:sqlite` or better-sqlite3, or of a subclass, that opens the path it is given; then restart the node with `databaseFormat = "encrypted"`.',
  key: 'Restart the node with a `keysFile` that has a data key; `clustor keys create` writes one.',
  machines:
    'Run the cluster with the option `machines`, which needs `adopt` for existing data, and set `databaseFormat = "encrypted"`.',
  gate: 'Upgrade every node, run `clustor upgrade finalize`, and set `databaseFormat = "encrypted"` where it is not set.',
  option: 'Restart the node with `databaseFormat = "encrypted"`.',
}

/** The rows of the table in reasons.ts that are about typed state machines. */
export const machineReasons = {
  'state-damaged': row({
    rank: 'data',
    meaning:
      "A replica's database is damaged, and cannot be replaced because the partition has no majority without that replica.",
    check: 'disks',
    errors: [],
    find: problemsOf('damaged'),
    sentence: ({ partition, error }, node) =>
      `The database of ${partition} on ${node} must be replaced: ${error}`,
    help: 'Start the other nodes of the partition; the replica then gets a new copy automatically, as `clustor repair` shows. With two voters, add a node. A single replica is rebuilt automatically if its log is complete and gives the same state again, and the disk has room for three copies. Otherwise, if its backup was running before the damage, run `clustor backup create --partition PARTITION`, and then `clustor backup rollback --partition PARTITION --at TIME` with the current time; decline if that would abandon writes. Without such a backup, stop the node, and run `clustor sql salvage PARTITION FILE`, which exports all that is readable and names the rest.',
  }),
  'state-disputed': row({
    rank: 'data',
    meaning:
      'A replica stores entries and votes, but does not answer, because its [results differ](../explanation/divergence.md#disputes) from those in the log and no verdict has been reached.',
    check: null,
    errors: [],
    find: problemsOf('disputed'),
    sentence: ({ partition, error }, node) => `${partition} is not answering on ${node}: ${error}`,
    help: 'Start all nodes of the partition, so that their states can be compared. If a command was edited, deploy the original code again; that restores a state in memory, but not one in SQLite. If the SQLite versions differ after a restore, restore again with the version that answered. Otherwise choose the state to keep: after an edit, that of a node that still answers, and without one, the state that most nodes share, not counting a node that has just copied its state from another. `clustor rebuild --partition PARTITION --source NODE` keeps this disputed state and replaces all others; acknowledged results may differ from it.',
    helpOf: ({ needsSnapshot }) =>
      needsSnapshot === true
        ? 'This state is too far behind to be kept. It is replaced automatically once the leader answers; if the leader is disputed too, `clustor why` shows its remedy.'
        : null,
  }),
  'dispute-undecided': row({
    rank: 'data',
    meaning:
      'A database accepts no writes, because its replicas disagree and no [verdict](../explanation/divergence.md#disputes) has been reached.',
    check: null,
    errors: [],
    find: problemsOf('undecided'),
    sentence: ({ partition, error }) =>
      `${partition} accepts no writes while its replicas disagree: ${error}`,
    help: 'Start all nodes of the partition; writes continue once their states have been compared. If that does not decide it, choose the state to keep: `clustor rebuild --partition PARTITION --source NODE` keeps the one that answers now, and replaces all others.',
  }),
  'state-outvoted': row({
    rank: 'fault',
    meaning:
      'A replica has diverged and was outvoted, and is waiting for a copy of the state that was kept.',
    check: null,
    errors: [],
    find: problemsOf('outvoted'),
    sentence: ({ partition, error }, node) =>
      `${partition} is not answering on ${node}: ${error}. Acknowledged results may differ from the kept state`,
    help: 'It is replaced automatically once a replica with the kept state leads, and this disk has room for two more copies. If the kept state is lost, keep this one with `clustor rebuild --partition PARTITION --source NODE`.',
    helpOf: ({ hasOtherSqlite, partition }, { node }) =>
      hasOtherSqlite === true
        ? `${sameSqlite} The replica is then replaced automatically. If the kept state is lost, keep this one with \`clustor rebuild --partition ${shellWord(partition)} --source ${shellWord(node)}\`.`
        : null,
  }),
  'state-replaced': row({
    rank: 'warning',
    canWait: true,
    meaning: 'A replica diverged and was replaced. Its previous state is still on disk.',
    check: null,
    errors: [],
    find: problemsOf('replaced'),
    sentence: ({ partition, error }, node) =>
      `${partition} was replaced on ${node}, because ${error}. Acknowledged results may differ from the kept state`,
    help: 'Make the command deterministic, and change it only in a new version. If the code is right, check the disk and memory of that node. Then delete the previous state with `clustor repair NODE --forget`.',
    helpOf: ({ hasOtherSqlite }, { node }) =>
      hasOtherSqlite === true
        ? `${sameSqlite} Then delete the previous state with \`clustor repair ${shellWord(node)} --forget\`.`
        : null,
  }),
  'sqlite-differs': row({
    rank: 'warning',
    canWait: true,
    meaning:
      'The only voter of a database has replayed writes that [another SQLite](../explanation/statement-logs.md#sqlite-versions) ran, as after a restore. No replica can show whether it has stored the same values.',
    check: null,
    errors: [],
    find: problemsOf('other-sqlite'),
    sentence: ({ partition, error }, node) =>
      `${partition} on ${node} has replayed the writes of another SQLite (${error}). Values that SQL has computed may differ from the acknowledged ones`,
    help: 'For the exact values, restore the backup again, and open it once with the SQLite that ran the writes. Otherwise `clustor why` stops reporting it after an hour, or after a restart.',
  }),
  'state-locked': row({
    rank: 'fault',
    meaning: 'A replica applies no entries, because another program has locked its database.',
    check: 'disks',
    errors: [],
    find: problemsOf('waiting'),
    sentence: ({ partition, error }, node) =>
      `${partition} applies no entries on ${node}: ${error}`,
    help: 'End the write transaction of the other program on `state.db`; the replica then continues automatically, as `clustor status --partition PARTITION` shows.',
  }),
  'checkpoint-blocked': row({
    rank: 'warning',
    meaning:
      "Another program keeps a read transaction open on a replica's `state.db`. Writes go on, but the file is not updated and the log is not compacted.",
    check: 'disks',
    errors: [],
    find: problemsOf('read-outside'),
    sentence: ({ partition, error }, node) =>
      `Another program has been reading the database file of ${partition} on ${node} ${error}`,
    help: 'End the transaction of the other program. For long reads, use a file from `clustor sql export PARTITION FILE`.',
  }),
  'conversion-failed': row({
    rank: fileRank,
    canWait: true,
    meaning:
      "A replica's database file could not be given its [format](database-files.md) or the active key. The old file is whole, and stays in use.",
    check: 'disks',
    errors: [],
    find: problemsOf('unconverted'),
    sentence: ({ partition, error, isDemanded }, node) =>
      `The database file of ${partition} on ${node} could not be ${isDemanded === true ? 'encrypted' : 'rewritten'}: ${error}`,
    help: 'Remove the cause; the node tries again every 30 seconds. `clustor status --partition PARTITION` shows the format of each replica.',
  }),
  'database-unencrypted': row({
    rank: fileRank,
    canWait: true,
    meaning:
      "A replica's database file is [not encrypted](database-files.md#encryption), although the node has keys or was told to encrypt it. In the second case it is listed first.",
    check: null,
    errors: [],
    find: problemsOf('unencrypted'),
    sentence: ({ partition, error }, node) =>
      `The database file of ${partition} on ${node} is not encrypted: ${error}`,
    help: 'Run `clustor upgrade finalize`, and restart each node with `keysFile` and `databaseFormat = "encrypted"`. To keep the file readable, set `databaseFormat` to `checksummed` or `wal`.',
    helpOf: ({ lacks = 'option' }) =>
      `${encryptionRemedies[lacks]} \`clustor status\` then shows the format. To keep the file readable, set \`databaseFormat\` to \`checksummed\` or \`wal\`.`,
  }),
  'log-switch-waiting': row({
    rank: 'warning',
    canWait: true,
    meaning:
      'The log of a database still [carries statements](../explanation/statement-logs.md), because it cannot be switched to pages yet.',
    check: null,
    errors: [],
    find: problemsOf('unswitched'),
    sentence: ({ partition, error }) =>
      `The log of ${partition} is not switched to pages yet: ${error}`,
    help: 'Remove the cause; the leader then switches the log automatically. If replicas differ, `clustor rebuild --partition PARTITION` gives them the state of the majority.',
  }),
  'statement-log-forced': row({
    rank: 'note',
    canWait: true,
    meaning:
      'The log of a database [carries statements](../explanation/statement-logs.md), because a replica needs a plain file. Stricter rules then apply to the writes of all nodes.',
    check: null,
    errors: [],
    find: problemsOf('plain-replica'),
    sentence: ({ partition, error }) =>
      `The log of ${partition} carries statements instead of pages, because ${error}`,
    help: 'Large writes, and migrations with SQL functions that are not deterministic, are refused meanwhile. To log pages, restart each named node without `databaseFormat = "wal"`, and with a SQLite driver that can load extensions. `clustor status --partition PARTITION` then shows what the log carries.',
  }),
  'database-space': row({
    rank: 'fault',
    meaning: 'A replica of a database lacks the disk space to store or checkpoint its writes.',
    check: null,
    errors: [],
    find: problemsOf('lacks-space'),
    sentence: ({ partition, error }, node) =>
      `${node} needs about ${error} more disk space to store the writes of ${partition}`,
    help: 'Enlarge the disk or free that much space, but delete nothing in the data directory. The replica then continues, and a follower may need more for writes that it has not received yet; `clustor status --partition PARTITION` shows its temporary files.',
  }),
  'import-unfinished': row({
    rank: 'fault',
    meaning:
      'A database answers no calls, because an import into it is running or was interrupted.',
    check: null,
    errors: [],
    find: problemsOf('importing'),
    sentence: ({ partition, error }) => `${partition} answers no calls, because ${error}`,
    help: 'If the import is still running, wait for it. Otherwise run `clustor sql import PARTITION FILE` again, with the same flags.',
  }),
  'database-busy': row({
    rank: 'degraded',
    meaning:
      'A replica has applied no entry for a second or more, because it is running a migration or a vacuum on a thread.',
    check: null,
    errors: [],
    find: problemsOf('busy'),
    sentence: ({ partition, error }, node) =>
      `Calls to ${partition} on ${node} wait while it ${error}`,
    help: 'Wait; `clustor status --partition PARTITION` shows the progress. A migration that a node only tries is not in the log yet, and ends when the nodes that have it are stopped.',
  }),
  'mount-call-failed': row({
    rank: 'warning',
    canWait: true,
    meaning:
      "A call of an application's own SQLite connection has failed within the last minute, for a cause in its mount.",
    check: null,
    errors: ['ERR_MOUNT_CALL_FAILED'],
    find: problemsOf('mount'),
    sentence: ({ error }, node) => `On ${node}, ${error}`,
    help: "The node's log has the earlier failures. `clustor status --partition PARTITION` shows the leader and this replica.",
  }),
  'migration-failed': row({
    rank: 'fault',
    canWait: true,
    meaning:
      'A typed partition keeps running its previous version, because the migration to the deployed one has failed.',
    check: null,
    errors: [],
    find: problemsOf('migration'),
    sentence: ({ error }, node) => `On ${node}, ${error}`,
    help: 'The data is unchanged. Deploy a corrected migration, or correct the data and restart a node of the partition. `clustor why` stops reporting it once it has succeeded.',
  }),
} as const
