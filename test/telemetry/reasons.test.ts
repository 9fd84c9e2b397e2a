import test from 'ava'
import { errorCodes } from '../../src/base/errors.js'
import type { Facts, PartitionFacts } from '../../src/telemetry/facts.js'
import { explain, helpFor, reasonCodes, reasonTable } from '../../src/telemetry/reasons.js'
import type { ReasonCode } from '../../src/telemetry/reasons.js'
import { unsafeMountsIn } from '../../src/node/observe/mounts.js'
import { checkHealth } from '../../src/node/observe/readiness.js'
import { fine, fineOrders } from './healthy-facts.js'
import { eventCases } from './event-cases.js'
import { machineCases } from './machine-cases.js'
import { applicationCases } from './application-cases.js'
import { mountCases } from './mount-cases.js'

const orders = (facts: Partial<PartitionFacts>): Partial<Facts> => ({
  partitions: [{ ...fineOrders, ...facts }],
})
const unproven = {
  partition: 'orders',
  state: 'LocalOnly',
  provenIndex: 4,
  pendingEntries: 3,
  loss: null,
} as const
const lostQuorums = [{ partition: 'orders', absent: ['n2', 'n3'] }]
const hourMs = 3_600_000
const refused = { partition: 'orders', count: 7, waitingEntries: 2_000, entriesPerSecond: 20_000 }

/** For every reason what brings it about, and what is said then. */
const cases: Record<ReasonCode, readonly [Partial<Facts>, string]> = {
  starting: [{ startWaitsFor: 'it waits' }, 'n1 has not started: it waits.'],
  'rollback-waiting': [
    { rollbacks: [{ partition: 'orders', conflict: null }] },
    'orders was rolled back on n1, and waits for a majority of its nodes.',
  ],
  'rollback-conflict': [
    { rollbacks: [{ partition: 'orders', conflict: 'n2 has later writes' }] },
    'n1 needs a decision: n2 has later writes.',
  ],
  'resource-exhausted': [
    { resources: [{ resource: 'heap', used: 251 * 2 ** 20, limit: 2 ** 28 }] },
    'The JavaScript heap of n1 is full (98 % of 256 MiB): the process is about to abort.',
  ],
  'resource-low': [
    { resources: [{ resource: 'watches', partition: 'orders', used: 90, limit: 100 }] },
    'The watch table of orders on n1 is at 90 % of 100; at the limit, new watches are refused.',
  ],
  'setting-differs': [
    {
      differences: [
        {
          option: 'leaseMs',
          values: [
            { value: '1 s', nodes: ['n3'] },
            { value: '0 ms', nodes: ['n1', 'n2'] },
          ],
        },
      ],
    },
    'leaseMs differs between the nodes: 1 s on n3; 0 ms on n1 and n2.',
  ],
  'writes-failing': [
    { failingWrites: [{ partition: 'orders', count: 9, code: 'ERR_IO', error: 'odd' }] },
    'The last 9 writes to orders on n1 have failed, most recently with: odd (ERR_IO).',
  ],
  'progress-overdue': [
    {
      progress: [
        {
          partition: 'orders',
          activity: 'backup',
          doneIndex: 23,
          wantedIndex: 85,
          ageMs: 180_000,
          isOverdue: true,
        },
      ],
    },
    'n1 has not backed up orders for 3 min, although entries up to 85 are waiting; no error was reported.',
  ],
  'catching-up': [
    { catchingUp: [{ partition: 'orders', lag: 'it does not vote yet' }] },
    'The replica of orders on n1 has not caught up since the start: it does not vote yet.',
  ],
  'transfer-failed': [
    orders({ transferError: 'EIO' }),
    'The disk of n1 fails to store a snapshot of orders, so its replica cannot catch up: EIO.',
  ],
  'node-removed': [
    { isRemoved: true, ...orders({ leader: null }) },
    'n1 was removed from the cluster, and the other nodes reject it.',
  ],
  'quorum-lost': [{ lostQuorums }, 'n1 cannot reach n2 and n3, so orders has lost quorum.'],
  'replica-replaced': [
    { replaced: [{ partition: 'orders', directory: '/d/damaged-1/orders', corruption: null }] },
    'n1 keeps the files of a replaced replica of orders in /d/damaged-1/orders.',
  ],
  'disk-slow': [{ syncMs: 31 }, 'The disk of n1 is slow: a sync takes about 31 ms.'],
  'disk-unsafe': [
    {
      unsafeMounts: unsafeMountsIn(
        'a / ext4 rw,nobarrier 0 0\nb /data ext4 rw,barrier=0 0 0\nc /data/w xfs rw 0 0\n',
        ['/data/wal', '/data/w'],
      ),
    },
    'n1 may lose acknowledged writes when the power fails: /data is mounted with barrier=0.',
  ],
  'snapshots-paused': [
    orders({ snapshotsPaused: 'a sale' }),
    'Snapshots of orders are paused on n1, so its log keeps growing: a sale.',
  ],
  'replicas-differ': [
    { divergences: [{ partition: 'orders', index: 9, majority: ['n1', 'n2'], differing: ['n3'] }] },
    'The state of orders on n3 differs from that of the majority (n1, n2) at index 9.',
  ],
  'control-plane-expired': [
    { isControlExpired: true },
    'n1 has fallen back to strict because its copy of the control plane has expired: it ignores risky overrides, serves no lease reads and syncs every write separately.',
  ],
  'override-active': [
    {
      overrides: [
        {
          name: 'admissionMs',
          value: 20,
          node: null,
          partition: 'orders',
          author: 'ann',
          reason: 'a sale',
          untilMs: 0,
        },
      ],
    },
    'admissionMs is overridden to 20 ms for partition orders until 1970-01-01T00:00:00.000Z, by ann: a sale.',
  ],
  'strict-fallback': [
    { proofs: [unproven, { ...unproven, partition: 'stock' }] },
    'n1 cannot store a durability proof of orders and 1 more; writes continue, and so do reads.',
  ],
  'history-lost': [
    { proofs: [{ ...unproven, loss: 'entry 9 is gone' }] },
    'n1 has detected lost acknowledged writes: entry 9 is gone.',
  ],
  'key-epoch-missing': [
    { keyProblem: 'its keys lack epoch 2' },
    'n1 cannot use the active key epoch of the cluster: its keys lack epoch 2.',
  ],
  'upgrade-unfinished': [
    { closedGates: ['proofs'] },
    'An upgrade is not finalized: the cluster does not use proofs yet.',
  ],
  'adoption-pending': [
    { awaitsAdoption: true },
    'The cluster has no control plane yet, so it cannot remove nodes, revoke certificates or open feature gates.',
  ],
  'placement-waits': [
    orders({ placementWaitsFor: 'n4 has not caught up' }),
    'orders has not reached its target placement: n4 has not caught up.',
  ],
  'barrier-waits': [
    { barriers: [{ id: 'b1', state: 'Pending', missing: ['orders'] }] },
    'The activation barrier b1 is Pending; not warm: orders.',
  ],
  'node-idle': [{ state: 'drained' }, 'n1 is drained and does not lead any partition.'],
  'node-underused': [
    { underuse: { what: 'replicas', own: 0, crowded: 'n2', count: 9 } },
    'n1 holds 0 of the placed partitions, while n2 holds 9.',
  ],
  frozen: [orders({ frozen: 3 }), 'orders refuses all writes: it is frozen with fence epoch 3.'],
  stopping: [{ isStopping: true }, 'n1 is stopping and transferring leadership.'],
  'partition-opening': [
    { opening: ['orders'] },
    'n1 is opening orders: contacting its peers and reading the log.',
  ],
  'partition-repairing': [
    { repairing: [{ partition: 'orders', damage: 'a bit flipped', obstacle: 'nobody leads' }] },
    'n1 is repairing its replica of orders (a bit flipped), but is blocked: nobody leads.',
  ],
  'partition-stopped': [
    orders({ role: 'stopped', stopped: 'the disk failed' }),
    'orders stopped on n1: the disk failed.',
  ],
  'handle-ended': [
    { deadHandles: [{ partition: 'orders', cause: 'a sync failed' }] },
    'The program on n1 calls a handle of orders whose replica has ended: a sync failed.',
  ],
  'work-owed': [
    { owedWork: [{ duty: 'upload', count: 23, partition: 'orders', ageMs: 90_000 }] },
    'n1 has 23 closed partitions with an upload to the backup undone; orders has waited for 90 s.',
  ],
  'replica-reopened': [
    {
      reopenings: [
        {
          partition: 'orders',
          error: 'a sync failed',
          count: 2,
          isScheduled: false,
          isRunning: true,
        },
      ],
    },
    'n1 has reopened orders after 2 failures in a row: a sync failed.',
  ],
  'control-replica-stopped': [
    { controlError: 'the disk failed' },
    '_control stopped on n1: the disk failed.',
  ],
  'node-halted': [
    { halted: 'n1 has lost its data directory', ...orders({ role: 'stopped', stopped: 'closed' }) },
    'n1 has lost its data directory.',
  ],
  'only-replica-lost': [
    { keptCopies: [{ partition: 'solo', directory: '/d/solo', why: '', isOnlyReplica: true }] },
    'solo is unavailable: its only replica was set aside on n1, in /d/solo.',
  ],
  'copy-kept': [
    { keptCopies: [{ partition: 'orders', directory: '/d/trash/1', why: 'it has no leader' }] },
    'n1 keeps /d/trash/1, which may be the last copy of writes to orders: it has no leader.',
  ],
  ...machineCases,
  ...mountCases,
  ...applicationCases,
  'time-ahead': [
    { timesAhead: [{ partition: 'jobs', aheadMs: 3_600_000 }] },
    'The time of jobs is 60 min ahead of the clock of n1, so its timers are late by up to that much.',
  ],
  'apply-failed': [
    orders({ role: 'stopped', stopped: 'entry 7 threw', isApplyFault: true }),
    'orders stopped on n1: entry 7 threw.',
  ],
  'majority-damaged': [
    {
      intactCopies: [
        {
          partition: 'orders',
          directory: '/d',
          lastIndex: 9,
          damaged: ['n2', 'n3'],
          alsoIntact: [],
          unheard: [],
        },
      ],
    },
    'orders cannot repair itself: its replica is corrupt or missing on n2 and n3; n1 has an intact copy, up to entry 9.',
  ],
  'clock-differs': [
    { clockSkew: { aheadMs: -hourMs, others: ['n2', 'n3'] } },
    'The clock of n1 is 60 min behind that of n2 and n3.',
  ],
  'no-leader': [orders({ leader: null }), 'n1 has no leader for orders in term 7.'],
  'disk-full': [
    orders({ diskFull: 'no space' }),
    'The disk of n1 is full, and its replica of orders rejects writes: no space.',
  ],
  'disk-stalled': [
    orders({ stalledMs: 412.3 }),
    'The disk of n1 is stalled: a sync of orders has been pending for 412 ms.',
  ],
  'disk-space': [
    { disk: { freeBytes: 512.5 * 2 ** 20, totalBytes: 2 ** 41 } },
    'The disk of n1 is 99 % full: 512 MiB are free.',
  ],
  'slow-writes': [
    {
      slowWrites: [
        {
          partition: 'orders',
          durationMs: 412,
          stage: 'quorum',
          stageMs: 398,
          node: 'n2',
          isDisk: true,
        },
      ],
    },
    'A write to orders took 412 ms, including 398 ms waiting for the disk of n2; other recent writes were slow too.',
  ],
  overloaded: [
    { refusedWrites: [{ ...refused, reason: 'WALDevice', tenant: null }] },
    'orders refused 7 writes on n1: 20000 per second are completing, limited by the disk of the leader.',
  ],
  'tenant-over-rate': [
    { refusedWrites: [{ ...refused, reason: 'TenantQuota', tenant: 'acme' }] },
    'acme has exceeded its rate limit on orders: 7 writes were refused.',
  ],
  'control-plane-silent': [
    { controlAgeMs: 72_000 },
    'n1 has had no contact with a control plane leader for 72 s (its copy is Cached); nodes, partitions, keys and roles cannot be changed.',
  ],
  'state-machine-behind': [
    orders({ unapplied: 50_000, applyLagMs: 10_000 }),
    'The state machine of orders on n1 has 50000 committed entries left to apply.',
  ],
  'risky-options': [
    { riskyOptions: ['answerBeforeSync'] },
    'n1 may lose acknowledged writes when the power fails: answerBeforeSync is set.',
  ],
  'node-unreachable': [
    { unreachable: [{ node: 'n2', address: 'h:1', error: 'refused' }] },
    'n1 cannot reach n2 at h:1: refused.',
  ],
  'replica-silent': [
    orders({ silent: ['n2', 'n3'] }),
    'The leader of orders, n1, gets no response from n2 and n3.',
  ],
  'replica-behind': [
    orders({
      behind: [{ node: 'n3', entries: 12, lagMs: 35_000, bytes: 1e6, needsSnapshot: true }],
    }),
    'n3 is 35 s and 12 entries behind in orders (lag class Structural).',
  ],
  'snapshot-failed': [
    orders({ snapshotError: 'no space' }),
    'No snapshot of orders could be taken on n1, so its log keeps growing: no space.',
  ],
  'backup-shared': [
    orders({ backupSharedUntilMs: 0 }),
    'The backup of orders has had two writers since 1970-01-01T00:00:00.000Z: another copy of this cluster backs up to the same place.',
  ],
  'backup-ahead': [
    orders({ backupAheadMs: 3_600_000 }),
    'The times in the backup of orders are 60 min ahead of the clock of n1.',
  ],
  'backup-failed': [orders({ backupError: 'no bucket' }), 'n1 cannot back up orders: no bucket.'],
  'task-failing': [
    { failingTasks: [{ task: 'empty the trash', count: 4, error: 'EACCES' }] },
    'n1 cannot empty the trash (4 attempts): EACCES.',
  ],
  ...eventCases,
  'certificate-misfit': [
    {
      certificate: {
        isAuthority: false,
        certFile: '/identity/cert.pem',
        hosts: [],
        directory: '/identity',
        misfit: { check: 'revoked', text: 'was revoked', cluster: 'shop' },
      },
    },
    'The certificate of n1 was revoked, so its connections are rejected.',
  ],
  'certificate-ends': [{ certificateMs: 50 * hourMs }, 'The certificate of n1 expires in 2 days.'],
  'no-certificates': [
    { isInsecure: true },
    'n1 accepts connections without authentication: insecure is set.',
  ],
}

test('a node in good health has nothing to explain', (t) => {
  t.deepEqual(explain(fine), [])
})

for (const code of reasonCodes) {
  const [facts, sentence] = cases[code]
  test(`${code}: ${sentence}`, (t) => {
    const reasons = explain({ ...fine, ...facts })

    t.deepEqual(
      reasons.map((reason) => [reason.code, reason.sentence]),
      [[code, sentence]],
    )
    t.regex(reasons[0]?.help ?? '', /`clustor [a-z]/)
    t.notRegex(reasons[0]?.help ?? '', /NODE|PARTITION|DATA_DIR/)
  })
}

test('no remedy advises wiping a node, and that of a failed apply warns against it', (t) => {
  const helps = reasonCodes.flatMap((code) => [
    reasonTable[code].help,
    ...explain({ ...fine, ...cases[code][0] }).map(({ help }) => help),
  ])

  t.deepEqual(
    helps.filter((help) => /empty (data )?directory|(?<!not )wipe|\brm /i.test(help)),
    [],
  )
  t.regex(helpFor('ERR_APPLY_FAULT') ?? '', /Deploy a fixed `apply`.*Do not wipe/)
})

test('one partition without a leader does not take a node with many others out of service', (t) => {
  const leaderless = { ...fineOrders, leader: null }

  const one = checkHealth('partitions', { ...fine, partitions: [leaderless, fineOrders] })
  const all = checkHealth('partitions', { ...fine, partitions: [leaderless] })

  t.deepEqual([one.status, all.status], ['degraded', 'unhealthy'])
})

test('a certificate that has ended takes a node out of service, one that will end does not', (t) => {
  const state = (certificateMs: number): string =>
    checkHealth('certificate', { ...fine, certificateMs }).status

  t.deepEqual([state(-1), state(hourMs), state(1000 * hourMs)], ['unhealthy', 'degraded', 'ok'])
})

test('a replica that lacks much is told apart from one that catches up', (t) => {
  const lagClass = (bytes: number): unknown =>
    explain({
      ...fine,
      ...orders({
        behind: [{ node: 'n3', entries: 12_000, bytes, needsSnapshot: false, lagMs: 10_000 }],
      }),
    })[0]?.evidence?.['lagClass']

  t.deepEqual([lagClass(2 ** 20), lagClass(2 ** 30)], ['Transient', 'Structural'])
})

test('a refusal has the help of the reason behind it', (t) => {
  t.is(helpFor('ERR_DISK_FULL'), reasonTable['disk-full'].help)
  t.is(helpFor('ERR_INVALID_ARGUMENT'), null)
  const named = Object.values(reasonTable).flatMap(({ errors }) => errors as readonly string[])
  t.true(named.every((code) => code in errorCodes))
})

test('a partition that is being opened keeps a node out of service at its start only', (t) => {
  const state = (startWaitsFor: string | null): string =>
    checkHealth('partitions', { ...fine, opening: ['stock'], startWaitsFor }).status

  t.deepEqual([state('its logs'), state(null)], ['unhealthy', 'degraded'])
})

const helpOf = (code: ReasonCode, facts: Partial<Facts>): string =>
  explain({ ...fine, ...cases[code][0], ...facts }).find((each) => each.code === code)?.help ?? ''

test('a forced recovery is suggested only to a sole survivor whose replicas are intact', (t) => {
  const rejected = { node: 'n2', address: 'h:1', error: 'expired', isRejected: true }
  const doubts: readonly Partial<Facts>[] = [
    { connected: ['n4'] },
    { unreachable: [rejected] },
    { certificateMs: -1 },
    cases['partition-repairing'][0],
    cases['apply-failed'][0],
  ]

  t.regex(helpOf('quorum-lost', {}), /`clustor recover force \/data\/n1 --yes`/)
  for (const facts of doubts) t.regex(helpOf('quorum-lost', facts), /compare the surviving copies/)
})

test('paths in a remedy are quoted, and an encrypted log gets its key file', (t) => {
  const site = { dataDir: '/NODE data', keysFile: '/etc/my keys', commands: null }

  t.regex(helpOf('apply-failed', { site }), /dump '\/NODE data\/orders' --keys '\/etc\/my keys'`/)
})

test("remedies suggest a program's own commands, but not to force _control", (t) => {
  const site = { ...fine.site, commands: { start: 'shop serve', forceRecovery: 'shop recover' } }
  const control = { partition: '_control', damage: 'a bit flipped', obstacle: 'no leader' }

  t.regex(helpOf('node-unreachable', { site }), /^Start n2 with `shop serve`/)
  t.regex(helpOf('majority-damaged', { site }), /run `shop recover` on/)
  t.regex(
    helpOf('partition-repairing', { site, repairing: [control] }),
    /recover force \S+_control/,
  )
})

test("a program's steps for a lost majority go to a sole survivor, and not to one damaged partition", (t) => {
  const commands = { start: 'shop serve', lostMajority: 'run `shop rescue`.' }
  const site = { ...fine.site, commands }

  t.regex(helpOf('quorum-lost', { site }), /acknowledged writes: run `shop rescue`\.$/)
  t.notRegex(helpOf('quorum-lost', { site, connected: ['n4'] }), /shop rescue/)
  t.regex(helpOf('majority-damaged', { site }), /`clustor recover force \S+orders --yes`/)
})

test('a full disk is not told to compact when no snapshot fits', (t) => {
  const stuck = orders({ diskFull: 'no space', snapshotError: 'no space' })

  t.regex(helpOf('disk-full', {}), /`clustor log compact/)
  t.regex(
    helpOf('disk-full', stuck),
    /^The node cannot make room by itself.*`clustor snapshot create --partition orders`/,
  )
})

test('the remedy for paused snapshots clears the override that paused them', (t) => {
  const paused = { name: 'snapshots', value: 'paused', author: 'ann', reason: 'a sale', untilMs: 0 }
  const overrides = [
    { ...paused, node: null, partition: 'stock' },
    { ...paused, node: 'n1', partition: 'orders' },
  ]

  t.regex(
    helpOf('snapshots-paused', { overrides }),
    /`clustor override clear snapshots --node n1 --partition orders`/,
  )
})

test('a large disk is noted at 90 %, long before it is a warning', (t) => {
  const ranks = (freeBytes: number): unknown[] =>
    explain({ ...fine, disk: { freeBytes, totalBytes: 1e12 } }).map(({ rank }) => rank)

  t.deepEqual([ranks(11e10), ranks(9e10), ranks(1e9)], [[], ['note'], ['warning']])
})

test('a node stays ready while at most half of its partitions have stopped', (t) => {
  const stopped = { ...fineOrders, stopped: 'entry 7 threw', isApplyFault: true }
  const full = { ...fineOrders, diskFull: 'no space' }
  const state = (...partitions: PartitionFacts[]): string =>
    checkHealth('disks', { ...fine, partitions }).status

  t.is(state(stopped, fineOrders), 'degraded')
  t.is(state(stopped, stopped, fineOrders), 'unhealthy')
  t.is(state(full, fineOrders, fineOrders), 'unhealthy')
})

test('a log that waits for a file descriptor does not blame the disk', (t) => {
  const facts = orders({ diskFull: 'open failed on segment-2.log: Too many open files' })

  const [reason] = explain({ ...fine, ...facts })

  t.regex(reason!.sentence, /^n1 has no file descriptor left/)
  t.notRegex(reason!.help, /space/)
})

test("an error of a mount's statement is not taken for a defect of the application", (t) => {
  const [call] = cases['call-failing'][0].calls!
  const fault = { message: 'no such table: migrations', streak: 0 }
  const calls = [{ ...call!, errorCount: 3, fault: { ...fault, isOfMount: true as const } }]

  t.deepEqual(explain({ ...fine, calls: [{ ...calls[0]!, errorCount: 2 }] }), [])
  t.regex(helpOf('call-failing', { calls }), /^The application may expect this error/)
  t.regex(helpOf('call-failing', { calls: [{ ...call!, fault }] }), /^Deploy code/)
})
