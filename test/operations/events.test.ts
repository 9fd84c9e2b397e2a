/** What `clustor why` tells of failures that are over, or that a node cannot see by itself. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { defineMachine, memory } from '../../src/index.js'
import { encodeQuery } from '../../src/key-value/codec.js'
import type { Incident } from '../../src/telemetry/incidents.js'
import type { ReportedReason } from '../../src/telemetry/ranking.js'
import { TestCluster, until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const three = ['n1', 'n2', 'n3'] as const

async function found(t: ExecutionContext): Promise<VirtualNodes> {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(three)
  await pause(2_000)
  return nodes
}

async function why(endpoint: string) {
  const { stdout } = await clustor(['why', '--json', '--since=1h', '-e', endpoint])
  return JSON.parse(stdout) as { reasons: ReportedReason[]; incidents: Incident[] }
}

const codesOf = (items: readonly { code: string }[]): string[] => items.map(({ code }) => code)
const otherThan = (name: string): string => (name === 'n1' ? 'n2' : 'n1')

test('a query waits for a stalled leader while writes move on, and the stall and the election are recorded', async (t) => {
  const nodes = await found(t)
  const leader = await nodes.leader()
  await using client = await Client.connect({
    endpoints: three.map((name) => nodes.endpoint(name)),
  })
  const query = () => client.query('default', encodeQuery({ kind: 'get', key: 'k' }))
  await query()
  const order: string[] = []

  nodes.signal(leader, 'SIGSTOP')
  const calls = [
    query().then(() => order.push('query')),
    writeRows(client).then(() => order.push('writes')),
  ]
  await pause(6_000)
  order.push('resumed')
  nodes.signal(leader, 'SIGCONT')
  await Promise.all(calls)

  t.deepEqual(order, ['writes', 'resumed', 'query'])
  const { incidents } = await why(nodes.endpoint('n1'))
  t.is(
    incidents.find(({ code }) => code === 'event-loop-lag')?.sentence,
    `The event loop of ${leader} stalled for 6 s.`,
  )
  t.true(codesOf(incidents).includes('leader-lost'))

  nodes.signal(await nodes.leader(), 'SIGSTOP')
  await t.notThrowsAsync(query(), 'a leader that never answers is left before the deadline')
})

test('a filtered client port is named, and draining its node restores writes', async (t) => {
  const nodes = await found(t)
  const leader = await nodes.leader()
  const other = nodes.endpoint(otherThan(leader))
  const { places } = currentWorld()!.network
  const port = Number(nodes.endpoint(leader).split(':')[1])

  places.delete(port)
  await pause(10_000)

  for (const where of [
    ['-e', other],
    ['--data-dir', nodes.dataDir(leader)],
  ]) {
    const { stdout } = await clustor(['why', ...where])
    t.regex(
      stdout,
      new RegExp(`^${leader} runs, but its client address .*clustor nodes drain ${leader}`, 's'),
    )
    t.notRegex(stdout, /Start /)
  }
  t.like(await clustor(['nodes', 'drain', leader, '-e', other]), { code: 0 })
  await nodes.ask([otherThan(leader)], writeRows)
})

test('peers keep the incidents of a failed disk, and a few missing entries are lag in time', async (t) => {
  const nodes = await found(t)
  const { disk } = currentWorld()!.machine('n3')

  disk.failing = 'changes'
  await nodes.ask(['n1'], writeRows)
  await pause(20_000)
  t.true(codesOf((await why(nodes.endpoint('n1'))).reasons).includes('replica-behind'))
  await nodes.kill('n3', 'SIGTERM')
  disk.failing = 'nothing'
  await nodes.start('n3', three)

  const { incidents } = await why(nodes.endpoint('n3'))
  t.regex(
    incidents.find(({ code }) => code === 'partition-stopped')?.sentence ?? '',
    /stopped on n3: .*Input\/output error/,
  )
  t.false(codesOf(incidents).includes('node-crashed'))
})

test('a disk error that stops only the replica of _control is reported until it has passed', async (t) => {
  const nodes = await found(t)
  const { disk } = currentWorld()!.machine('n3')
  const reasons = async () => (await why(nodes.endpoint('n1'))).reasons
  t.like(await clustor(['nodes', 'drain', 'n3', '-e', nodes.endpoint('n1')]), { code: 0 })
  await pause(20_000)

  disk.failingPrefix = `${nodes.dataDir('n3')}/_control`
  t.like(await clustor(['nodes', 'resume', 'n3', '-e', nodes.endpoint('n1')]), { code: 0 })
  await pause(20_000)

  const stopped = await reasons()
  // The copy must age, or n3 would never fall back to strict.
  t.deepEqual(codesOf(stopped), ['partition-stopped', 'control-plane-silent', 'node-idle'])
  t.regex(stopped[0]!.sentence, /^_control stopped on n3: .*EIO/)
  t.regex(stopped[0]!.help, /needs no restart/)

  disk.failingPrefix = null
  await pause(20_000)
  t.deepEqual(codesOf(await reasons()), ['replica-reopened'])
})

test('a crash loop is a problem between two crashes, until the node has stayed up', async (t) => {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(['n1'])

  for (let count = 0; count < 3; count++) {
    await pause(2_000)
    await nodes.kill('n1')
    await nodes.found(['n1'])
  }

  t.like(await why(nodes.endpoint('n1')), {
    reasons: [{ code: 'crash-loop' }],
    incidents: [{ code: 'node-crashed', count: 3 }],
  })
  await pause(31_000)
  t.deepEqual((await why(nodes.endpoint('n1'))).reasons, [])
})

test('a slow first start and a transfer of leadership leave no incident', async (t) => {
  const nodes = await VirtualNodes.create(t)
  const first = nodes.start('n1', three)
  await pause(20_000)
  await Promise.all([first, nodes.start('n2', three), nodes.start('n3', three)])
  await nodes.settled()

  await nodes.command(['nodes', 'drain', await nodes.leader()], three)

  t.deepEqual((await why(nodes.endpoint('n1'))).incidents, [])
})

test('a failed timer is reported, and its error cannot forge output', async (t) => {
  const machine = defineMachine({
    storage: memory(),
    initial: () => ({}),
    commands: {
      plan: (_state, text: string, { schedule }) => schedule('bill', text, { afterMs: 1 }),
      bill: (_state, text: string) => {
        throw new Error(text)
      },
    },
  })
  await using cluster = await TestCluster.start({ names: ['n1'], machines: { machine } })
  const { commands } = await cluster.node('n1').replicate('default', machine)

  await commands.plan('\x1b[2J\x9b\nNo problems found')
  await until(() => cluster.problems.length > 0)

  const { stdout } = await clustor(['why', '--since=1h', '-e', cluster.endpoint('n1')])
  const sentence = String.raw`failed in the command bill, and will not fire again: \u001b[2J\u009b\u000aNo problems found.`
  t.is(stdout.split(sentence).length, 3, stdout)
})

test('a state machine that is one entry behind for long is reported', async (t) => {
  const machine = () => ({ apply: () => pause(20_000, [null]) })
  await using cluster = await TestCluster.start({ names: ['n1'], machines: { machine } })
  await cluster.leaderOf()
  const node = cluster.node('n1')

  const applied = node.partition('default')!.propose(Buffer.of(1), { timeoutMs: 30_000 })
  await pause(16_000)

  t.deepEqual(codesOf(await node.why.reasons()), ['state-machine-behind'])
  await applied
})
