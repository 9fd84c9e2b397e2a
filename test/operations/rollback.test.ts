import { test } from '../sim/world/virtual-test.js'
import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import type { Client } from '../../src/client.js'
import { forceNodeRecovery, inspectSurvivor } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { countRows, rowCount, writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const names = ['n1', 'n2', 'n3'] as const

async function withBackup(t: ExecutionContext, ...flags: string[]) {
  const { disk } = currentWorld()!.machine('store')
  const nodes = await VirtualNodes.create(t, [
    '--backup-to=/machines/store/backup',
    '--backup-lag-ms=1s',
    ...flags,
  ])
  const run = async (...words: string[]): Promise<string> => {
    const { code, stderr } = await nodes.command(words, names)
    t.is(code, 0, stderr)
    return stderr
  }
  const write = (prefix: string) => nodes.ask(names, (client) => writeRows(client, prefix))
  await nodes.found(names)
  await write('first')
  await run('backup', 'create')
  return { nodes, disk, run, write }
}

for (const meanwhile of ['the leader stays', 'the leader changes', 'all nodes restart']) {
  test(`a rollback to a time within an outage of the backup loses no earlier write silently, if ${meanwhile}`, async (t) => {
    const { nodes, disk, run, write } = await withBackup(t)
    disk.failing = 'everything'
    await write('good')
    await pause(10_000)
    const at = new Date().toISOString()
    await write('bad')
    const leader = await nodes.leader()
    if (meanwhile === 'the leader changes')
      await run(
        'transfer',
        names.find((name) => name !== leader)!,
      )
    if (meanwhile === 'all nodes restart') await nodes.killAll().then(() => nodes.found(names))
    disk.failing = 'nothing'
    await run('backup', 'create')

    if (meanwhile === 'all nodes restart') {
      const refused = await nodes.command(['backup', 'rollback', `--at=${at}`, '--yes'], names)
      t.regex(refused.stderr, /uploaded late .* up to \d+ s older than the chosen time/)
      t.is(await nodes.ask(names, countRows), 3 * rowCount)
      return
    }
    const printed = await run('backup', 'rollback', `--at=${at}`, '--yes')

    t.regex(printed, /kept: entries up to \d+ \(written by .*\); abandoned: \d+ later entries/)
    t.is(await nodes.ask(names, countRows), 2 * rowCount)
  })
}

for (const meanwhile of ['nothing happens', 'the backup is updated', 'the leader dies']) {
  test(`a rollback to a time between two uploads keeps exactly the earlier writes, if ${meanwhile}`, async (t) => {
    const { nodes, run } = await withBackup(t, '--backup-lag-ms=10min')
    await pause(2_000)
    const atMs = await nodes.ask(names, writeAroundTime)
    if (meanwhile === 'the backup is updated') await run('backup', 'create')
    if (meanwhile === 'the leader dies') {
      await nodes.kill(await nodes.leader())
      await nodes.ask(nodes.running, countRows)
    }

    const printed = await run('backup', 'rollback', `--at=${new Date(atMs).toISOString()}`, '--yes')

    // A new leader cannot know whether its predecessor had acknowledged the later write by then.
    t.is(printed.includes('warning'), meanwhile === 'the leader dies', printed)
    t.is(await nodes.ask(nodes.running, countRows), rowCount + 1)
  })
}

async function writeAroundTime(client: Client, key = 'good'): Promise<number> {
  await client.keyValue('default').put(key, 'v')
  await pause(2)
  const atMs = Date.now()
  await pause(2)
  await client.keyValue('default').put('bad', 'v')
  return atMs
}

test('a rollback to a time before the first upload of a history stays in that history', async (t) => {
  const { nodes, run } = await withBackup(t, '--backup-lag-ms=10min')

  for (const key of ['one', 'two']) {
    const atMs = await nodes.ask(names, (client) => writeAroundTime(client, key))
    await run('backup', 'rollback', `--at=${new Date(atMs).toISOString()}`, '--yes')
  }

  const read = (key: string) => nodes.ask(names, (client) => client.keyValue('default').get(key))
  t.deepEqual([await nodes.ask(names, countRows), await read('bad')], [rowCount + 2, null])
})

for (const stallsAfterMs of [0, 15, 40, 80, 120]) {
  test(`a node that stalls ${stallsAfterMs} ms into a rollback does not repeat it later`, async (t) => {
    const { nodes, write } = await withBackup(t)
    const { index } = await nodes.ask(names, ({ cluster }) =>
      cluster.previewRollback({ partition: 'default', atMs: Date.now() }),
    )
    await write('bad')
    const request = { partition: 'default', index, idempotencyKey: 'undo', timeoutMs: 40_000 }
    const repeat = () => nodes.ask(['n2'], ({ cluster }) => cluster.rollBackPartition(request))

    await nodes.ask(['n1'], async ({ cluster }) => {
      await cluster.nodes()
      const first = cluster.rollBackPartition(request).catch(() => null)
      if (stallsAfterMs > 0) await pause(stallsAfterMs)
      nodes.signal('n1', 'SIGSTOP')
      const isDone = await repeat().then(
        Boolean,
        (error: unknown) => !t.like(error, { outcome: 'unknown' }),
      )
      if (isDone) await nodes.ask(['n2', 'n3'], (client) => writeRows(client, 'later'))
      nodes.signal('n1', 'SIGCONT')
      await first
      await until(repeat)
      if (!isDone) await write('later')
    })

    await pause(5_000)
    t.is(await nodes.ask(names, countRows), 2 * rowCount)
  })
}

test('a write during a rollback survives the loss of any disk', async (t) => {
  const slow = ['--log-keep-bytes=0', '--snapshot-bytes-per-second-max=128KiB']
  const { nodes, run, write } = await withBackup(t, ...slow)
  const { version } = await nodes.ask(names, (client) =>
    client.keyValue('default').put('ballast', randomBytes(900_000)),
  )
  await run('snapshot', 'create')
  await write('bad')
  await run('backup', 'create')

  const request = { partition: 'default', index: version, timeoutMs: 1_000 }
  await t.throwsAsync(
    nodes.ask(names, ({ cluster }) => cluster.rollBackPartition(request)),
    { code: 'ERR_TIMEOUT' },
  )
  await write('later')
  t.notRegex((await nodes.command(['why', '--json'], names)).stdout, /"overloaded"/)
  const leader = await nodes.leader()
  await nodes.killAll()
  // The third node may not vote yet, and then the remaining one has no majority.
  const others = names.filter((name) => name !== leader)
  const ends = await Promise.all(
    others.map((name) => inspectSurvivor(`${nodes.dataDir(name)}/default`)),
  )
  const survivor = others[ends[0]!.lastIndex > ends[1]!.lastIndex ? 0 : 1]!
  await forceNodeRecovery(nodes.dataDir(survivor))
  await nodes.start(survivor, names)

  t.is(await nodes.ask(nodes.running, countRows), 2 * rowCount + 1)
})

/** Rolls the given nodes back while all are stopped. */
async function rolledBackOffline(t: ExecutionContext, restored: readonly string[] = ['n1']) {
  const scene = await withBackup(t, '--ledger-codec=json')
  const { nodes, run, write } = scene
  const { index } = await nodes.ask(names, ({ cluster }) =>
    cluster.previewRollback({ partition: 'default', atMs: Date.now() + 1_000 }),
  )
  await write('bad')
  await run('backup', 'create')
  await nodes.killAll()
  for (const name of restored) {
    const { code, stderr } = await clustor([
      'backup',
      'restore',
      '/machines/store/backup',
      '--as=replace',
      `--to=${nodes.dataDir(name)}`,
      `--index=${index}`,
      '--yes',
    ])
    t.is(code, 0, stderr)
  }
  const start = (...some: (typeof names)[number][]) =>
    Promise.all(some.map((name) => nodes.start(name, names)))
  const untilReason = (reason: string) =>
    until(async () => (await nodes.command(['why', '--json'], ['n1'])).stdout.includes(reason))
  return { ...scene, index, start, untilReason }
}

for (const restored of [['n1'], ['n1', 'n1'], names, names.toReversed()]) {
  test(`an offline rollback on ${restored.join(', ')} takes effect although n1 starts last`, async (t) => {
    const { nodes, start, write } = await rolledBackOffline(t, restored)
    await start('n2', 'n3')
    await nodes.ask(['n2', 'n3'], countRows)

    await start('n1')

    await nodes.untilVoters('n1', 3)
    await nodes.settled()
    await write('later')
    t.is(await nodes.ask(names, countRows), 2 * rowCount)
  })
}

for (const choice of ['keep', 'abandon']) {
  test(`an offline rollback stops at later writes of its peers, and the operator can ${choice} them`, async (t) => {
    const { nodes, index, start, run, untilReason } = await rolledBackOffline(t, ['n1', 'n1'])
    await start('n2', 'n3')
    await nodes.ask(['n2', 'n3'], (client) => writeRows(client, 'later'))

    await start('n1')
    await untilReason('rollback-conflict')
    t.is(await nodes.ask(names, countRows), 3 * rowCount)
    if (choice === 'keep') await run('repair', 'n1', '--partition=default')
    else await run('backup', 'rollback', `--index=${index}`, '--yes')

    // An empty log lists the founders as voters.
    await run('repair', '--wait')
    await nodes.untilVoters('n1', 3)
    await nodes.settled()
    await nodes.kill('n2')
    t.is(await nodes.ask(nodes.running, countRows), choice === 'keep' ? 3 * rowCount : rowCount)
  })
}

test('an offline rollback waits for a majority, unless it is forced', async (t) => {
  const { nodes, start, untilReason } = await rolledBackOffline(t)
  await start('n1')
  await untilReason('rollback-waiting')
  await nodes.kill('n1')

  t.is((await clustor(['recover', 'force', nodes.dataDir('n1'), '--yes'])).code, 0)
  await start('n1')

  await nodes.ask(['n1'], (client) => writeRows(client, 'later'))
  t.is(await nodes.ask(['n1'], countRows), 2 * rowCount)
})

test('a rollback shows what it would abandon before it asks', async (t) => {
  const { nodes } = await withBackup(t)

  const { stderr } = await nodes.command(['backup', 'rollback', '--index=5'], names)

  t.regex(stderr, /kept: entries up to 5 .*abandoned: \d+ later entries.*ERR_NOT_CONFIRMED/s)
  t.is(await nodes.ask(names, countRows), rowCount)
})
