import type { Facts, MountNoteFacts } from './facts.js'
import type { ReasonRow } from './reason-row.js'

/** A problem whose sentence and remedy come from the mount. @param help the remedy in general, for the documentation. */
const problem = (code: string, meaning: string, help: string): ReasonRow<MountNoteFacts> => ({
  rank: 'data',
  meaning,
  check: null,
  errors: [],
  find: ({ mountNotes = [] }: Facts) =>
    mountNotes
      .filter((each) => each.code === code)
      .map((evidence) => ({ subject: evidence.subject, evidence })),
  sentence: ({ sentence }) => sentence,
  help,
  helpOf: ({ help: own }) => own ?? null,
})

const note: typeof problem = (...texts) => ({ ...problem(...texts), rank: 'note', canWait: true })

/** The first rows of the table in reasons.ts, so that they come before all other notes. */
export const mountReasons = {
  'mount-data-elsewhere': note(
    'mount-data-elsewhere',
    'The [record beside a mount](mounts.md#where-the-data-is) names another cluster or database than the one that is mounted now.',
    'Stop the application, and set `dataDir` or the name of the mount back. `clustor sql export PARTITION FILE` saves what it has written since. If the change is intended, delete the record.',
  ),
  'mount-not-replicated': problem(
    'mount-not-replicated',
    'A real database is at the path of a mount with `otherDrivers`, for example after the application has restored a backup of its own. The mount does not use that file.',
    'Stop the application, and move the file away with its -wal file, or the next start fails. To keep its data, run `clustor sql import NAME FILE` with a new name, and mount that.',
  ),
  'mount-placeholder-changed': note(
    'mount-placeholder-changed',
    'The file at a mounted path was replaced or deleted, which does not change the database.',
    'To load a file, move it away, and run `clustor sql import NAME FILE` with a new name, and mount that. To empty the database, drop its tables.',
  ),
  'local-database': note(
    'local-database',
    'The application has written to a SQLite file that is not mounted, and so is neither replicated nor backed up.',
    'Mount it too. If each node may have its own, add the file or its directory to `localDatabases` of a mount. `clustor why` reports it until the application restarts.',
  ),
  'mount-unused': note(
    'mount-unused',
    'No connection has used a mount within 30 seconds of the start of the application.',
    'Check that `path` is the file that the application opens, in this process, with better-sqlite3 or `node:sqlite`, or with a driver of `otherDrivers`. `clustor why` stops reporting it at the first query.',
  ),
  'mounts-differ': note(
    'mounts-differ',
    'Running nodes mount different databases, or different ones under the same file name, or only some have `standby`.',
    'Unless that is intended, give each node the same `standby` and `[mounts.NAME]` tables. `clustor partitions list` shows the databases.',
  ),
  'join-ignored': note(
    'join-ignored',
    'A node with a mount has the setting `join`, but runs a cluster of its own, because it has first started without it.',
    'Export what you need with `clustor sql export PARTITION FILE`. Then stop the application, move DATA_DIR and the record beside the mount away, and start it again.',
  ),
  'mount-other-volume': note(
    'mount-other-volume',
    'At the first start of a mount, its `path` and `dataDir` are on different volumes. All data is in `dataDir`.',
    'Make sure that DATA_DIR survives a deployment, or move it to the volume that does while the application is stopped. `clustor why` stops reporting it after a restart.',
  ),
  'mount-blocking': note(
    'mount-blocking',
    'A thread of the application has spent at least a fifth of the last 10 seconds waiting for a mount. The sentence names the statement that has waited longest.',
    'For reads, set `staleMs`, or make fewer queries. For writes, put many into one transaction. If single calls wait for a second or longer, look for an outage or a long transaction instead. `clustor why` gives the remedy that applies.',
  ),
  'start-lock-held': note(
    'start-lock-held',
    'An application holds the start lock of `startLockMs`, or waits for it. The sentence names the holder, and the time that it has left.',
    "The lock ends when the holder's application is ready or ends, and at most 30 seconds after its process has died. If it takes too long, see that application's log, and check `readyUrl`. `clustor why` stops reporting it then.",
  ),
} as const

export type MountNoteCode = keyof typeof mountReasons
