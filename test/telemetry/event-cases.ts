import type { EventFacts, Facts } from '../../src/telemetry/facts.js'

const happened = (event: Pick<EventFacts, 'kind'> & Partial<EventFacts>): Partial<Facts> => ({
  events: [{ count: 1, longestMs: 0, totalMs: 0, ...event }],
})

const call = {
  partition: 'orders',
  kind: 'command',
  name: 'bill',
  count: 80,
  errorCount: 78,
  totalMs: 4_000,
  recentShare: 0,
  slowestStatement: 'DELETE FROM bills WHERE id = ?',
  fault: null,
}

/** The cases of reasons.test.ts for events and probes. */
export const eventCases = {
  'event-loop-lag': [
    happened({ kind: 'stall', longestMs: 300 }),
    'The event loop of n1 stalled for 300 ms.',
  ],
  'slow-call': [
    happened({ kind: 'slow-call', partition: 'orders', name: 'query report', longestMs: 3_000 }),
    'The query report of partition orders blocked n1 for 3 s.',
  ],
  'transaction-open': [
    {
      holders: [
        {
          partition: 'orders',
          client: 'process 7 on web',
          statement: 'DELETE FROM bills',
          heldMs: 3_200,
          isOpen: true,
          expiredCount: 4,
        },
      ],
    },
    'A transaction of process 7 on web, running on n1, has kept all writes to orders waiting for 3.2 s; 4 more reached a time limit within the last minute; its last statement is: DELETE FROM bills.',
  ],
  'call-failing': [
    { calls: [{ ...call, fault: { message: 'no such table: bills', streak: 78 } }] },
    'The command bill of partition orders has failed in 78 of 80 calls on n1, most recently with: no such table: bills.',
  ],
  'call-expensive': [
    { calls: [{ ...call, recentShare: 0.6 }] },
    'The command bill of partition orders takes 60 % of the time of n1, at 50.0 ms a call; its slowest statement is: DELETE FROM bills WHERE id = ?.',
  ],
  'database-busy': [
    { machineProblems: [{ partition: 'orders', kind: 'busy', error: 'vacuums its database' }] },
    'Calls to orders on n1 wait while it vacuums its database.',
  ],
  'mount-call-failed': [
    { machineProblems: [{ partition: 'orders', kind: 'mount', error: 'a call has failed' }] },
    'On n1, a call has failed.',
  ],
  'leader-lost': [
    happened({ kind: 'election', partition: 'orders', count: 3 }),
    'orders lost its leader and elected n1 3 times within a minute.',
  ],
  'leader-replaced': [
    happened({ kind: 'replacement', partition: 'orders', name: 'uncallable' }),
    'The leader of orders was replaced, because no client could connect to n1.',
  ],
  'packets-lost': [
    { lossyLinks: [{ peer: 'n2', count: 4 }] },
    'Packets from n2 to n1 are being lost or delayed: the connection stalled 4 times within 30 s.',
  ],
  'thread-pool-blocked': [
    { threadPoolBlockedMs: 12_000 },
    "All threads of libuv's pool on n1 have been busy for 12 s, so its snapshots and DNS lookups wait.",
  ],
  'timer-failed': [
    happened({ kind: 'timer', partition: 'orders', name: 'bill', error: 'no card' }),
    'A timer of partition orders failed in the command bill, and will not fire again: no card.',
  ],
  'crash-loop': [
    {
      crashLoop: {
        count: 3,
        withinMs: 25_000,
        shortage: { resource: 'memory', used: 190 * 2 ** 20, limit: 192 * 2 ** 20 },
      },
    },
    'n1 has crashed or been killed 3 times within 25 s; it last used 190 of 192 MiB of memory.',
  ],
  'client-address-unreachable': [
    {
      unreachableClients: [{ node: 'n2', address: 'h:2', error: 'timed out', wasReachable: true }],
    },
    'n2 runs, but its client address h:2 is unreachable from n1: timed out.',
  ],
} as const
