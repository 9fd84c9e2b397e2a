/** The options, timeouts and latencies of a world. */
import type { Random } from '../../../src/base/random.js'
import { anyOf } from '../../campaign/plan.js'

export interface WorldSettings {
  readonly startFlags: readonly string[]
  /** The shortest election timeout. Storms scale their faults by it. */
  readonly electionMs: number
  readonly latencyMsMax: number
  readonly syncMsMax: number
}

export const keysFile = '/shared/keys.json'
export const keysFlag = `--keys-file=${keysFile}`

const commonFlags = [
  '--admin-listen=none',
  '--ledger-bytes-max=64KiB',
  '--headroom-bytes=64KiB',
  '--backup-lag-ms=3s',
  '--shutdown-timeout-ms=1s',
]

const defaultElectionMs = 150

/** One choice of each row; an empty one leaves the defaults. */
const flagChoices = [
  // Small segments make snapshots and compaction happen within seconds.
  [
    '--start-small=true',
    '--segment-bytes=512KiB',
    '--segment-bytes=128KiB --snapshot-log-bytes=128KiB --log-keep-bytes=0',
    '--segment-bytes=128KiB --snapshot-interval-ms=8s --log-keep-bytes=0',
  ],
  ['', '--durability=group'],
  ['', '', '--ledger=overlapped', '--ledger=inline'],
  ['', '', keysFlag],
  ['', '', '', '--encoding=json', '--merkle-leaves=true'],
  ['', '', '--block-alignment-bytes=512'],
  ['', '', '--append-entries-max=3', '--append-bytes-max=4KiB --inflight-messages-max=2'],
  ['', '', '--apply-bytes-max=4KiB', '--recent-frames-bytes-max=0'],
  ['', '', '--proposal-queue-max=12', '--session-results-max=8', '--uncommitted-bytes-max=64KiB'],
  ['', '', '--snapshots-kept=1', '--compare-interval-ms=5s'],
]

export const plainSettings: WorldSettings = {
  startFlags: [...commonFlags, ...timerFlags(900), '--segment-bytes=128KiB'],
  electionMs: 900,
  latencyMsMax: 0.55,
  syncMsMax: 3,
}

/** Short timers are expensive to simulate, so only storms, which shrink with them, draw the default ones. */
export function drawSettings(random: Random, { isStorm }: { isStorm: boolean }): WorldSettings {
  const electionMs = anyOf(random, isStorm ? [defaultElectionMs, 450, 450, 900] : [900, 1_350])
  const lease = `--lease-ms=${electionMs / 3}`
  const raftChoices = isStorm
    ? [
        ['', lease, lease, '--quiesce-ms=1s', '--check-quorum=false'],
        ['', '', '--pre-vote=false'],
      ]
    : [['', '', lease, '--quiesce-ms=1s']]
  return {
    startFlags: startFlagsOf(random, electionMs, [...flagChoices, ...raftChoices]),
    electionMs,
    latencyMsMax: anyOf(random, [0.55, 3, isStorm ? electionMs / 25 : 8]),
    syncMsMax: anyOf(random, [0.5, 3, 15]),
  }
}

/** Many writes need several parts, and round trips are long enough for a fault to come between them. */
export function drawDatabaseSettings(random: Random): WorldSettings {
  const electionMs = 450
  const rows = [
    ...flagChoices.filter((row) => !row.join().includes('--append-')),
    ['--append-bytes-max=4KiB --inflight-messages-max=2', '--append-bytes-max=16KiB', ''],
    ['', `--lease-ms=${electionMs / 3}`, '--quiesce-ms=1s', '--check-quorum=false'],
  ]
  return {
    startFlags: startFlagsOf(random, electionMs, rows),
    electionMs,
    latencyMsMax: anyOf(random, [0.55, 3, 15]),
    syncMsMax: anyOf(random, [0.5, 3, 15]),
  }
}

/** Half of the seeds have the default timeouts. None turns off `preVote` or `checkQuorum`, which the promise needs. */
export function drawLivenessSettings(random: Random): WorldSettings {
  const electionMs = anyOf(random, [defaultElectionMs, 450])
  const rows = [...flagChoices, ['', '', `--lease-ms=${electionMs / 3}`, '--quiesce-ms=1s']]
  return {
    startFlags: startFlagsOf(random, electionMs, rows),
    electionMs,
    latencyMsMax: anyOf(random, [0.55, 3, electionMs / 25]),
    syncMsMax: anyOf(random, [0.5, 3, 15]),
  }
}

/** With keys, the snapshots of two members differ in every chunk. */
export function drawBackupSettings(random: Random): WorldSettings {
  const electionMs = 450
  const rows = [...flagChoices.filter((row) => !row.includes(keysFlag)), [keysFlag, keysFlag, '']]
  return {
    startFlags: startFlagsOf(random, electionMs, rows),
    electionMs,
    latencyMsMax: anyOf(random, [0.55, 3, 15]),
    syncMsMax: anyOf(random, [0.5, 3, 15]),
  }
}

export const sleepFlag = '--sleep-after-ms=1s'

/** Without leases, which exclude sleep. */
export function drawSleepSettings(random: Random): WorldSettings {
  const electionMs = 450
  const rows = [
    ...flagChoices.filter((row) => !row.includes(keysFlag)),
    [keysFlag, keysFlag, ''],
    ['', '--quiesce-created-ms=100ms'],
    [sleepFlag],
  ]
  return {
    startFlags: startFlagsOf(random, electionMs, rows),
    electionMs,
    latencyMsMax: anyOf(random, [0.55, 3, 15]),
    syncMsMax: anyOf(random, [0.5, 3, 15]),
  }
}

function startFlagsOf(random: Random, electionMs: number, rows: readonly string[][]): string[] {
  const drawn = rows.flatMap((row) => anyOf(random, row).split(' '))
  return [...commonFlags, ...timerFlags(electionMs), ...drawn.filter(Boolean)]
}

function timerFlags(electionMs: number): string[] {
  if (electionMs === defaultElectionMs) return []
  return [
    `--tick-ms=${electionMs / 9}`,
    `--heartbeat-ms=${electionMs / 3}`,
    `--election-timeout-ms-min=${electionMs}`,
    `--election-timeout-ms-max=${2 * electionMs}`,
    '--high-round-trip-ms=0',
  ]
}
