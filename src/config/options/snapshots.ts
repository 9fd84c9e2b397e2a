import { bytes, count, GiB, KiB, MiB, milliseconds } from '../option-rows.js'

/** The options of snapshots, compaction and backup. */
export const snapshotRows = {
  snapshotLogBytes: bytes(
    'snapshots',
    512 * MiB,
    64 * KiB,
    1024 * GiB,
    'Log written since the newest snapshot after which a partition takes another one and cuts its log.',
  ),
  snapshotIntervalMs: milliseconds(
    'snapshots',
    3_600_000,
    1_000,
    30 * 86_400_000,
    'Age of the newest snapshot after which a partition takes another one, if anything was applied since.',
  ),
  snapshotsKept: count(
    'snapshots',
    2,
    1,
    100,
    'Snapshots of a partition that stay on disk, the newest one included.',
  ),
  backupLagMs: milliseconds(
    'snapshots',
    10_000,
    100,
    3_600_000,
    'Pause between two rounds in which the leader brings the backup up to date.',
  ),
  snapshotStallMs: milliseconds(
    'snapshots',
    30_000,
    1_000,
    3_600_000,
    'Time for which a member that pulls a snapshot may ask for nothing before it is offered one anew.',
  ),
  snapshotBytesPerSecondMax: bytes(
    'snapshots',
    0,
    0,
    1024 * GiB,
    'Most that a partition sends a second of snapshots to members that need one; 0 is no limit.',
  ),
  retainLogMs: milliseconds(
    'snapshots',
    0,
    0,
    3_650 * 86_400_000,
    'Entries of so long stay in the log although a snapshot covers them, for those who read it: subscribers, for example.',
  ),
  retainLogBytes: bytes(
    'snapshots',
    0,
    0,
    1024 * GiB,
    'Log that stays so before the newest snapshot at most; without `retainLogMs`, all of it. 0 is no bound.',
  ),
  logKeepBytes: bytes(
    'snapshots',
    64 * MiB,
    0,
    1024 * GiB,
    'Log that stays before the newest snapshot, for members that lag a little: they need no snapshot then. At most a quarter of `snapshotLogBytes`.',
  ),
} as const
