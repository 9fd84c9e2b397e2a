import { shellWord } from '../base/shell-word.js'
import { formatBytes } from '../config/units.js'
import { inPartitions, row, when } from './reason-row.js'
import { resourceTable } from './resource-table.js'

const mib = 1024 * 1024
const syncMsMax = 20

/** A log waits for a descriptor as it does for space, and its status has only the system's message. */
const lacksDescriptors = (message: string): boolean =>
  /too many open files|no file descriptors/i.test(message)

export interface Space {
  readonly freeBytes: number
  readonly totalBytes: number
}

/** Only a few segments still fit, or a twentieth of a small disk. */
const isNearlyFull = ({ freeBytes, totalBytes }: Space): boolean =>
  freeBytes < Math.min(1024 * mib, totalBytes / 20)

/** The rows of the table in reasons.ts that are about a node's disks. */
export const diskReasons = {
  'disk-full': row({
    rank: 'fault',
    meaning: 'A log rejects writes because the disk is full, or no file descriptor is left.',
    check: 'disks',
    errors: ['ERR_DISK_FULL', 'ERR_QUOTA_EXCEEDED', 'ERR_TOO_MANY_FILES'],
    find: inPartitions(({ diskFull }) => diskFull),
    sentence: ({ partition, value }, node) =>
      lacksDescriptors(String(value))
        ? `${node} has no file descriptor left, and its replica of ${partition} rejects writes: ${value}`
        : `The disk of ${node} is full, and its replica of ${partition} rejects writes: ${value}`,
    help: 'Free some space, but delete nothing in the data directory; writes resume automatically. `clustor log compact --partition PARTITION` removes log data that a snapshot covers.',
    helpOf: ({ partition, value }, { partitions }) => {
      if (lacksDescriptors(String(value))) return resourceTable.descriptors.help
      return partitions.some((each) => each.partition === partition && each.snapshotError !== null)
        ? `The node cannot make room by itself, because its snapshot failed too. Enlarge the disk or free some space, but delete nothing in the data directory; writes resume automatically. Then \`clustor snapshot create --partition ${shellWord(partition)}\` compacts the log.`
        : null
    },
  }),
  'transfer-failed': row({
    rank: 'fault',
    meaning: 'A replica needs a snapshot from its leader, and the disk fails to store it.',
    check: 'disks',
    errors: [],
    find: inPartitions(({ transferError = null }) => transferError),
    sentence: ({ partition, value }, node) =>
      `The disk of ${node} fails to store a snapshot of ${partition}, so its replica cannot catch up: ${value}`,
    help: "Free some space or repair that machine's disk; the transfer resumes automatically. `clustor status --partition PARTITION` shows its progress.",
  }),
  'disk-stalled': row({
    rank: 'fault',
    meaning: 'A sync has not completed within `syncStallMs`.',
    check: null,
    errors: [],
    find: inPartitions(({ stalledMs }) => (stalledMs > 0 ? Math.round(stalledMs) : null)),
    sentence: ({ partition, value }, node) =>
      `The disk of ${node} is stalled: a sync of ${partition} has been pending for ${value} ms`,
    help: "Check that machine's disk (`dmesg`, `iostat`). `clustor status --partition PARTITION` shows whether another node has taken over.",
  }),
  'disk-space': row<Space>({
    rank: (space) => (isNearlyFull(space) ? 'warning' : 'note'),
    canWait: true,
    meaning:
      'Less than 10 % of the disk is free. It is a note until free space is below both 1 GiB and 5 %.',
    check: null,
    errors: [],
    find: ({ disk, node }) =>
      disk === null ? [] : when(disk.freeBytes < disk.totalBytes / 10, node, disk),
    sentence: ({ freeBytes, totalBytes }, node) =>
      `The disk of ${node} is ${Math.floor(100 - (100 * freeBytes) / totalBytes)} % full: ${freeBytes < mib ? 'less than 1 MiB is' : `${formatBytes(Math.floor(freeBytes / mib) * mib)} are`} free`,
    help: 'Free some space before writes are refused. `clustor log compact` removes log data that a snapshot covers.',
  }),
  'disk-slow': row({
    rank: 'degraded',
    meaning:
      'The median log sync of the last 10 s took more than 20 ms, or more than 100 ms if there were fewer than 128 syncs.',
    check: null,
    errors: [],
    find: ({ syncMs, node }) => when(syncMs > syncMsMax, node, { syncMs }),
    sentence: ({ syncMs }, node) => `The disk of ${node} is slow: a sync takes about ${syncMs} ms`,
    help: 'Transfer its leaderships with `clustor nodes drain NODE`. Repair the disk, or move `walDir` to a faster one. Then run `clustor nodes resume NODE`. With the option `diskLagMsMax`, the leader of a database hands over by itself.',
  }),
  'thread-pool-blocked': row({
    rank: 'degraded',
    meaning: "A call has waited for a thread of libuv's pool for 10 s.",
    check: null,
    errors: [],
    find: ({ threadPoolBlockedMs: ms = null, node }) => when(ms !== null, node, { ms: ms ?? 0 }),
    sentence: ({ ms }, node) =>
      `All threads of libuv's pool on ${node} have been busy for ${Math.round(ms / 1_000)} s, so its snapshots and DNS lookups wait`,
    help: 'Look for file, DNS, crypto or zlib calls of the program that hang or take long, such as those on a network file system. Move them to a worker process, or raise `UV_THREADPOOL_SIZE`. `clustor why --since 1h` shows when it began.',
  }),
  'disk-unsafe': row({
    meaning: 'A file system of the node is mounted so that a sync does not reach the device.',
    check: null,
    errors: [],
    find: ({ unsafeMounts, node }) => unsafeMounts.map((evidence) => ({ subject: node, evidence })),
    sentence: ({ mountPoint, option }, node) =>
      `${node} may lose acknowledged writes when the power fails: ${mountPoint} is mounted with ${option}`,
    help: 'Mount it without that option and restart the node; `clustor bench fsync` shows what a real sync costs.',
  }),
} as const
