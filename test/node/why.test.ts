/** Failures that nobody rehearsed, on running nodes: `clustor why` must name each first. */
import { existsSync, mkdirSync, renameSync, rmdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { Registry } from 'prom-client'

import { test } from '../sim/world/virtual-test.js'
// It loads the commands, which cannot be read from the real disk in virtual time.
import '../sim/world/host.js'
// Virtual time cannot load modules, so those that `clustor` loads on demand are loaded here.
import '../../src/cli/context.js'
import '../../src/cli/run.js'
import { Client } from '../../src/client.js'
import { comparedOptions } from '../../src/config/compared.js'
import { KeyValueMachine } from '../../src/index.js'
import type { Node, NodeOptions, StateMachine } from '../../src/index.js'
import { encodeExtendedQuery } from '../../src/key-value/extended-queries.js'
import { waitersMax } from '../../src/key-value/watchers.js'
import { auditFileIn, verifyAuditLog } from '../../src/security/audit-log.js'
import type { Incident } from '../../src/telemetry/incidents.js'
import type { ReportedReason } from '../../src/telemetry/ranking.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { putCommand } from '../cluster/loopback-cluster.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'

interface Told {
  readonly reasons: readonly ReportedReason[]
  readonly incidents: readonly Incident[]
}

/** Idle virtual seconds are cheap with long ticks. */
const calm = {
  tickMs: 100,
  heartbeatMs: 300,
  electionTimeoutMsMin: 1_000,
  electionTimeoutMsMax: 2_000,
}

async function why(cluster: OperatedCluster, ...flags: string[]): Promise<Told> {
  const { stdout } = await clustor(['why', '--json', '-e', cluster.endpoint('n1'), ...flags])
  return JSON.parse(stdout) as Told
}

/** Waits until this is the first reason. @returns the causes. */
const untilFirst = (cluster: OperatedCluster, code: string, subject: string) =>
  until(
    async () => {
      const { reasons } = await why(cluster)
      if (reasons[0]?.code === code && reasons[0].subject === subject)
        return reasons.filter(({ causedBy }) => causedBy === undefined)
      throw new Error(JSON.stringify(reasons))
    },
    { timeoutMs: 15_000 },
  )

async function alone(
  t: ExecutionContext,
  options: Partial<NodeOptions> = {},
): Promise<[OperatedCluster, Node]> {
  const cluster = await OperatedCluster.found(t, ['n1'], { ...calm, ...options })
  return [cluster, cluster.node('n1')]
}

const otherValues = {
  allowPlainSegments: true,
  answerBeforeSync: true,
  backupLagMs: 777,
  checkQuorum: false,
  leaseDriftMs: 11,
  leaseMs: 100,
  preVote: false,
  proposalBytesMax: 1 << 17,
  quiesceMs: 60_000,
  readGate: 'proven',
  rebalanceAfterMs: 3_600_000,
  retainLogBytes: 1 << 20,
  retainLogMs: 5_000,
  sessionResultsMax: 7,
  sessionsMax: 7,
  stateBytesMax: 1 << 30,
  transactionIdleMs: 6_000,
  transactionMsMax: 40_000,
  transactionWaitMs: 11_000,
  unsafeFileSystem: true,
  backupTo: '/elsewhere',
  tenants: { acme: { weight: 2 } },
  votersMax: 3,
} satisfies Partial<NodeOptions>

test('each compared option that differs on one node is named first, with that node, and is logged', async (t) => {
  const cluster = await OperatedCluster.found(t, undefined, calm)
  const lines: string[] = []
  const note = (_: object, line: string): void => void lines.push(line)
  const logger = { info: note, warn: note, error: note }
  // Neither of these goes with leases.
  const { quiesceMs, checkQuorum, ...others } = otherValues

  for (const changed of [others, { quiesceMs }, { checkQuorum }]) {
    await cluster.stop('n3')
    await cluster.run('n3', undefined, { ...changed, logger })
    const names = Object.keys(changed).sort()
    await until(() =>
      names.every((name) => lines.some((line) => line.startsWith(`${name} differs`))),
    )
    await cluster.untilVoters('default', 3)

    const causes = (await why(cluster)).reasons.filter(({ causedBy }) => causedBy === undefined)
    const first = causes.slice(0, names.length)
    t.deepEqual(first.map(({ subject }) => subject).sort(), names)
    for (const { sentence } of first) t.regex(sentence, /differs between the nodes: .* on n3;/)
  }
  await cluster.stop('n3')
  await cluster.run('n3')

  await until(async () => (await why(cluster)).reasons.length === 0)
  t.deepEqual(
    comparedOptions.filter((name) => !(name in otherValues)),
    [],
  )
})

test('a leader without backupTo is one problem, and the age of its backup grows', async (t) => {
  const cluster = await OperatedCluster.found(t, undefined, calm)
  const registry = new Registry()
  await cluster.stop('n3')
  await cluster.run('n3', undefined, { backupTo: undefined as never, registry })
  await until(
    async () => (await clustor(['transfer', 'n3', '-e', cluster.endpoint('n1')])).code === 0,
  )
  await cluster.fill('default')

  await sleep(70_000)

  const { reasons } = await why(cluster)
  t.like(reasons[0], { code: 'setting-differs', subject: 'backupTo' })
  t.like(reasons.slice(1), [{ code: 'progress-overdue', causedBy: 'setting-differs' }])
  t.regex(await registry.metrics(), /^clustor_backup_age_ms [6-9]\d{4}$/m)
})

test('a state is a warning near its limit, a reason at it, and an incident after a restart', async (t) => {
  const registry = new Registry()
  const [cluster, node] = await alone(t, { stateBytesMax: 1 << 20, registry })
  const store = node.keyValue('default')
  const put = (key: number) => sleep(20).then(() => store.put(`k${key}`, Buffer.alloc(100_000)))
  for (let key = 0; key < 10; key++) await put(key)
  await untilFirst(cluster, 'resource-low', 'state')

  for (let second = 0; second < 12; second++) {
    await t.throwsAsync(put(10), { code: 'ERR_STATE_FULL' })
    await sleep(1_000)
  }

  t.is((await untilFirst(cluster, 'resource-exhausted', 'state')).length, 1)
  t.regex(await registry.metrics(), /^clustor_resource_state\{resource="state"\} 2$/m)
  for (let key = 0; key < 10; key++) await store.delete(`k${key}`)
  await cluster.stop('n1')
  await cluster.run('n1')
  await cluster.untilVoters('default', 1)
  const { incidents } = await why(cluster, '--since=1h')
  t.like(incidents.at(-1), { code: 'node-restarted' })
  t.like(incidents.at(-2), { code: 'resource-exhausted', subject: 'state', nodes: ['n1'] })
  t.not(incidents.at(-2)?.endMs, null)
  await sleep(3_000)
  t.deepEqual((await why(cluster, '--since=1s')).incidents, [])
})

test('leases that fill the state are named before it', async (t) => {
  const [cluster, node] = await alone(t, { stateBytesMax: 2_048 })

  await until(() =>
    node
      .keyValue('default')
      .lease({ ttlMs: 3_600_000 })
      .then(
        () => false,
        () => true,
      ),
  )

  t.is((await untilFirst(cluster, 'resource-exhausted', 'leases')).length, 1)
})

test('exhausted subscriptions and connections are named first', async (t) => {
  const [cluster] = await alone(t, { subscriptionsMax: 1, clientConnectionsMax: 3 })
  const connect = () => Client.connect({ endpoints: [cluster.endpoint('n1')] })
  await cluster.fill('default', 'k', 1)
  await using subscriber = await connect()
  const entries = subscriber.subscribe('default')
  await entries.next()
  await untilFirst(cluster, 'resource-exhausted', 'subscriptions')
  await entries.return()

  await using other = await connect()
  await other.status()

  t.truthy(await untilFirst(cluster, 'resource-exhausted', 'connections'))
})

test('a node that has no connection left for the command is asked through another one', async (t) => {
  const cluster = await OperatedCluster.found(t, undefined, calm)
  await cluster.fill('default', 'k', 1)
  await cluster.stop('n3')
  await cluster.run('n3', undefined, { clientConnectionsMax: 1 })
  // A node without a leader sends its subscribers away.
  await until(() => cluster.node('n3').partition('default')?.status().leader)
  await using subscriber = await Client.connect({ endpoints: [cluster.endpoint('n3')] })
  const entries = subscriber.subscribe('default')
  await entries.next()

  t.is((await untilFirst(cluster, 'resource-exhausted', 'connections')).length, 1)
  t.true((await why(cluster)).reasons.some(({ code }) => code === 'no-answer'))
  await entries.return()
})

test('a full session table is a note until a session in use expires', async (t) => {
  const [cluster, node] = await alone(t, { sessionsMax: 2 })
  const partition = node.partition('default')!
  const session = await partition.openSession()
  await Promise.all([partition.openSession(), partition.openSession()])
  t.like(await untilFirst(cluster, 'resource-low', 'sessions'), [{ rank: 'note' }])

  const write = partition.propose(putCommand('a', 'b'), { session: session.next() })

  await t.throwsAsync(write, { code: 'ERR_SESSION_EXPIRED' })
  await untilFirst(cluster, 'resource-exhausted', 'sessions')
})

test("a program's own resource is named first", async (t) => {
  const [cluster, node] = await alone(t)
  const texts = { title: 'The job queue', effect: 'jobs are refused', help: 'Add workers.' }

  node.why.addResource('jobs', { ...texts, measure: () => ({ used: 5, limit: 5 }) })

  t.like(await untilFirst(cluster, 'resource-exhausted', 'jobs'), [
    { sentence: 'The job queue of n1 is full (100 % of 5): jobs are refused.', help: texts.help },
  ])
})

test('exhausted watches are named first', async (t) => {
  const machine = new KeyValueMachine()
  const [cluster] = await alone(t, { machines: { 'key-value': () => machine } })
  const after = await cluster.fill('default', 'k', 1)
  const poll = encodeExtendedQuery({ kind: 'watch', range: { prefix: 'none' }, after })

  const polls = Array.from({ length: waitersMax }, () => Promise.resolve(machine.query(poll)))

  t.truthy(await untilFirst(cluster, 'resource-exhausted', 'watches'))
  await Promise.all(polls)
})

test('lost audit lines are a reason until a line in the chain counts them', async (t) => {
  const [cluster] = await alone(t)
  const file = auditFileIn(cluster.dataDir('n1'))
  const administer = () => clustor(['nodes', 'resume', 'n1', '-e', cluster.endpoint('n1')])
  await administer()
  renameSync(file, `${file}.1`)
  mkdirSync(file)

  t.like([await administer(), await administer()], [{ code: 0 }, { code: 0 }])

  await untilFirst(cluster, 'resource-exhausted', 'audit-log')
  rmdirSync(file)
  await until(async () => (await why(cluster)).reasons.length === 0)
  t.like(await verifyAuditLog(file), { lines: 1, brokenAt: null, lostLines: 2 })
})

test('failing writes and a hanging apply are reported although no cause is known', async (t) => {
  const [hanging, release] = [new AbortController(), new AbortController()]
  const odd = (): StateMachine => ({
    admit: () => {
      if (!hanging.signal.aborted) throw new Error('the moon is full')
    },
    apply: (batch) =>
      sleep(1e6, null, release)
        .catch(() => null)
        .then(() => batch.map(() => null)),
  })
  const [cluster, node] = await alone(t, { machines: { odd } })
  t.teardown(() => release.abort())
  const write = () =>
    node
      .partition('default')!
      .propose(Buffer.of(1))
      .catch(() => null)

  for (let second = 0; second < 3; second++) await write().then(() => sleep(1_001))
  const [failing] = await untilFirst(cluster, 'writes-failing', 'default')
  hanging.abort()
  const written = write()
  await sleep(66_000)
  const [overdue] = await untilFirst(cluster, 'progress-overdue', 'default')

  t.regex(failing?.sentence ?? '', /the moon is full \(ERR_COMMAND_INVALID\)/)
  t.regex(overdue?.sentence ?? '', /^n1 has not applied an entry of default for /)
  release.abort()
  await written
})

test('writes count as failing although each comes from a new client, whose session opens', async (t) => {
  const admit = (): never => {
    throw new Error('the moon is full')
  }
  const odd = (): StateMachine => ({ admit, apply: (batch) => batch.map(() => null) })
  const [cluster] = await alone(t, { machines: { odd } })

  for (let second = 0; second < 3; second++) {
    await using client = await Client.connect({ endpoints: [cluster.endpoint('n1')] })
    await t.throwsAsync(client.propose('default', Buffer.of(1)), { code: 'ERR_COMMAND_INVALID' })
    await sleep(1_001)
  }

  await untilFirst(cluster, 'writes-failing', 'default')
})

test('an unclean exit is reported with the last heap, and becomes an incident at the next start', async (t) => {
  const [cluster] = await alone(t)
  const file = (name: string): string => path.join(cluster.dataDir('n1'), name)
  await until(() => existsSync(file('last-state.json')))
  await cluster.stop('n1')
  t.false(existsSync(file('last-state.json')))
  const heap = { resource: 'heap', used: 251 * 2 ** 20, limit: 2 ** 28 }
  writeFileSync(file('last-state.json'), JSON.stringify({ atMs: Date.now(), heap }))

  const { stdout } = await clustor(['why', '--data-dir', cluster.dataDir('n1')])
  await cluster.run('n1')

  t.regex(stdout, /^n1 is not running, and did not shut down cleanly; .* at 98 % of 256 MiB/)
  t.like((await why(cluster, '--since=1h')).incidents, [{ code: 'node-crashed', subject: 'n1' }])
})

test('an override on every partition and node is one problem', async (t) => {
  const cluster = await OperatedCluster.found(t, undefined, {
    ...calm,
    partitions: ['default', 'b'],
  })
  const flags = ['--reason=a sale', '--for=1h', '-e', cluster.endpoint('n1')]

  t.like(await clustor(['override', 'set', 'snapshots', 'paused', ...flags]), { code: 0 })

  await until(async () => {
    const { reasons } = await why(cluster)
    const paused = reasons.filter(({ code }) => code === 'snapshots-paused')
    return paused.length === 6 && reasons.length === 7
  })
  t.is((await why(cluster)).reasons.filter(({ causedBy }) => causedBy === undefined).length, 1)
})
