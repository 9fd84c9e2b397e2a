import test from 'ava'
import { effectsOf, flatten, rankReasons, unresponsive } from '../../src/telemetry/ranking.js'
import type { ReportedReason } from '../../src/telemetry/ranking.js'

const told = (
  toldBy: string,
  code: string,
  subject: string,
  more: Partial<ReportedReason> = {},
): ReportedReason => ({
  ...{ toldBy, code, subject, sentence: `${toldBy} ${code} ${subject}`, help: 'Start it.' },
  ...more,
})
const misses = (toldBy: string, node: string): ReportedReason =>
  told(toldBy, 'node-unreachable', node, { evidence: { node } })
const noQuorum = (toldBy: string, ...nodes: string[]): ReportedReason =>
  told(toldBy, 'quorum-lost', toldBy, { evidence: { nodes } })
const causes = (...given: Parameters<typeof rankReasons>): string[] =>
  rankReasons(...given).map(({ cause }) => cause.sentence)

test('one dead node is one problem, before older symptoms and warnings', (t) => {
  const reasons = [
    told('n1', 'risky-options', 'n1', { canWait: true }),
    told('n1', 'overloaded', 'orders'),
    told('n1', 'replica-silent', 'orders', { evidence: { value: 'n3' } }),
    told('n1', 'placement-waits', 'orders'),
    told('', 'no-answer', 'h:3', { rank: 'outage', evidence: { node: 'n3' } }),
    misses('n1', 'n3'),
    misses('n2', 'n3'),
  ]

  const problems = rankReasons(reasons, ['n1', 'n2'])

  t.deepEqual(causes(reasons), [
    'n1 node-unreachable n3',
    'n1 overloaded orders',
    'n1 risky-options n1',
  ])
  t.deepEqual(problems.map(effectsOf)[0], ['Also reported by n2.', 'n1 placement-waits orders'])
  t.is(flatten(problems).filter(({ causedBy }) => causedBy === 'node-unreachable').length, 4)
  t.is(flatten(problems).length, reasons.length)
})

test('a stopped replica of _control explains only its own loss of contact', (t) => {
  const found = causes([
    told('n1', 'strict-fallback', 'n1'),
    told('n1', 'control-plane-silent', 'n1'),
    told('n2', 'control-plane-silent', 'n2'),
    told('n1', 'control-replica-stopped', '_control'),
  ])

  t.deepEqual(found, ['n1 control-replica-stopped _control', 'n2 control-plane-silent n2'])
})

test('a stopped replica of _control explains only the lag of its own node', (t) => {
  const found = causes([
    told('n2', 'replica-behind', 'orders', { evidence: { node: 'n1' } }),
    told('n2', 'replica-behind', 'users', { evidence: { node: 'n3' } }),
    told('n1', 'control-replica-stopped', '_control'),
  ])

  t.deepEqual(found, ['n1 control-replica-stopped _control', 'n2 replica-behind users'])
})

test('two dead nodes are one lost quorum', (t) => {
  const symptoms = [told('n1', 'no-leader', 'orders'), told('n1', 'control-plane-silent', 'n1')]

  const found = causes([
    ...symptoms,
    misses('n1', 'n2'),
    misses('n1', 'n3'),
    noQuorum('n1', 'n2', 'n3'),
  ])

  t.deepEqual(found, ['n1 quorum-lost n1'])
})

test('a node that is only cut off is named, and its advice to force a recovery is dropped', (t) => {
  const isolated = [
    noQuorum('n1', 'n2', 'n3'),
    misses('n1', 'n2'),
    misses('n1', 'n3'),
    told('n1', 'no-leader', 'orders'),
  ]

  const problems = rankReasons(
    [...isolated, misses('n2', 'n1'), misses('n3', 'n1')],
    ['n1', 'n2', 'n3'],
  )

  t.deepEqual(
    problems.map(({ cause }) => cause.subject),
    ['n1'],
  )
  t.regex(problems[0]?.cause.help ?? '', /^n1 is running. Check the network/)
  t.false(flatten(problems).some(({ code }) => code === 'quorum-lost'))
})

test('unrelated faults stay separate', (t) => {
  const reasons = [
    told('n1', 'apply-failed', 'orders'),
    told('n1', 'apply-failed', 'stock'),
    told('n1', 'disk-full', 'a'),
    told('n2', 'disk-full', 'a'),
    misses('n1', 'n4'),
    misses('n1', 'n5'),
    told('n1', 'constructor', 'shelf'),
  ]

  t.deepEqual(causes(reasons.toReversed()).sort(), reasons.map(({ sentence }) => sentence).sort())
})

test('a certificate that only expires soon explains nothing', (t) => {
  const ends = (rank: 'fault' | 'warning'): ReportedReason =>
    told('n2', 'certificate-ends', 'n2', { rank })

  t.is(causes([misses('n1', 'n2'), ends('warning')]).length, 2)
  t.deepEqual(causes([misses('n1', 'n2'), noQuorum('n2', 'n1', 'n3'), ends('fault')]), [
    'n2 certificate-ends n2',
  ])
})

test('an error that differs only in its partition and its files is one problem', (t) => {
  const backup = (name: string, code = 'ENOTDIR'): ReportedReason => {
    const value = `the backup at /b cannot be used (${code}: failed, open '/b/c/${name}/log/7')`
    return told('n1', 'backup-failed', name, { evidence: { value } })
  }
  const migration = (name: string, table = 'a'): ReportedReason => {
    const error = `partition ${name} cannot run this node's code, because no such table: ${table}`
    return told('n1', 'migration-failed', name, { evidence: { error } })
  }
  const names = Array.from({ length: 100 }, (_, at) => `t${at}`)

  const problems = rankReasons([
    ...names.flatMap((name) => [backup(name), migration(name)]),
    backup('full', 'ENOSPC'),
    migration('other', 'b'),
  ])

  const affects = ['Also affects t1, t2, t3 and 96 more.']
  t.deepEqual(
    problems.map((problem) => [problem.cause.sentence, effectsOf(problem)]),
    [
      ['n1 migration-failed t0', affects],
      ['n1 migration-failed other', []],
      ['n1 backup-failed t0', affects],
      ['n1 backup-failed full', []],
    ],
  )
})

test('the firewall is not blamed for probes that a stalling node answers too late', (t) => {
  const firstCode = (rank: 'symptom' | 'note', error: string): string | undefined =>
    rankReasons([
      told('n2', 'client-address-unreachable', 'n1', {
        rank: 'outage',
        evidence: { node: 'n1', error },
      }),
      told('n1', 'event-loop-lag', 'n1', { rank, evidence: { longestMs: 3_000, lagMs: 3_000 } }),
    ])[0]?.cause.code

  t.is(firstCode('symptom', 'h:1 timed out while connecting'), 'event-loop-lag')
  t.is(firstCode('note', 'h:1 timed out while connecting'), 'client-address-unreachable')
  t.is(firstCode('symptom', 'connect ECONNREFUSED'), 'client-address-unreachable')
})

test('the descriptors of a node come before its silence', (t) => {
  const evidence = { node: 'n1', lacksDescriptors: true }

  t.deepEqual(
    causes([
      unresponsive('n1', 'it sends no report', ''),
      misses('n3', 'n1'),
      told('n2', 'client-address-unreachable', 'n1', { rank: 'outage', evidence }),
    ]),
    ['n1 is running but does not answer: it has run out of file descriptors.'],
  )
})

test('a node without inodes is not told to free disk space', (t) => {
  const problems = rankReasons([
    told('n1', 'database-space', 'shop'),
    told('n1', 'resource-exhausted', 'inodes'),
    told('n2', 'database-space', 'shop'),
  ])

  t.deepEqual(
    problems.map(({ cause }) => `${cause.toldBy} ${cause.code}`),
    ['n2 database-space', 'n1 resource-exhausted'],
  )
})
