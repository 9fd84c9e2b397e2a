/** docs/explanation/sleep.md, "Eviction": work that cannot be done keeps no tenant open, and is done when it can be. */
import { test } from '../sim/world/virtual-test.js'
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

import { forceRecovery } from '../../src/index.js'
import { listBackup } from '../../src/snapshot.js'
import { until } from '../../src/testing.js'
import { three } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'
import { backupTo, CrowdedTenants, patiently, tenantWith } from './fixtures/crowded-tenants.js'

/** @returns what ends the outage. */
function takeBackupAway(): () => void {
  renameSync(backupTo, `${backupTo}-away`)
  writeFileSync(backupTo, '')
  return () => {
    rmSync(backupTo)
    renameSync(`${backupTo}-away`, backupTo)
  }
}

const backedUp = async (): Promise<Map<string, number>> =>
  new Map((await listBackup(backupTo)).map((each) => [each.partition, each.lastIndex]))

/** @returns the index of each tenant's write. */
async function writeAndNote(tenants: CrowdedTenants): Promise<Map<string, number>> {
  const indexes = new Map<string, number>()
  for (const name of tenants.names) {
    await tenants.call(name, ({ commands }) => commands.add())
    indexes.set(name, tenants.crowd.status('n1', name)!.commitIndex)
  }
  return indexes
}

async function lacking(indexes: ReadonlyMap<string, number>): Promise<string[]> {
  const found = await backedUp()
  return [...indexes.keys()].filter((name) => (found.get(name) ?? 0) < indexes.get(name)!)
}

test('writes succeed while the backup is away, and are uploaded after a restart of all', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  const { crowd } = tenants
  await tenants.untilAtRest()
  const giveBack = takeBackupAway()

  const indexes = await writeAndNote(tenants)

  const reasons = await tenants.reasons('n1')
  t.regex(reasons.get('work-owed upload')!, /^n1 has \d+ closed partitions with an upload/)
  t.false([...reasons.keys()].some((reason) => reason.includes('descriptors')))
  for (const name of three) crowd.kill(name)
  giveBack()
  await Promise.all(three.map((name) => crowd.open(name)))
  await tenants.untilAtRest()
  t.deepEqual(await lacking(indexes), [])
  t.deepEqual([...(await tenants.reasons('n1')).keys()], [])
  t.deepEqual(tenants.shortages, [])
})

test('tenants whose snapshots cannot be uploaded are evicted too', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  const giveBack = takeBackupAway()

  for (const name of tenants.names)
    for (const note of ['a', 'b'])
      await tenants.call(name, ({ commands }) => commands.add(note.repeat(600_000)))

  t.true(tenants.openOn('n1').length < 12)
  t.deepEqual(tenants.shortages, [])
  giveBack()
  await tenants.untilAtRest()
})

test('a drain uploads what evicted tenants owe', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  await tenants.untilAtRest()
  const giveBack = takeBackupAway()
  const indexes = await writeAndNote(tenants)
  giveBack()

  for (const name of three) await tenants.crowd.on(name, (node) => node.drain())

  t.deepEqual(await lacking(indexes), [])
})

test('a drain names the evicted tenants that it cannot upload', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  await tenants.untilAtRest()
  takeBackupAway()
  await tenants.write()
  const startMs = performance.now()

  await tenants.crowd.on('n1', (node) => node.drain())

  t.true(performance.now() - startMs < 3_000)
  const report = tenants.crowd.problems.find(({ code }) => code === 'ERR_BACKUP_INCOMPLETE')!
  t.regex(report.message, /closed partitions t\d+, .* and \d+ more may lack entries/)
  t.true((report.fields['partitions'] as string[]).length > 5)
})

test('a migration that fails on one node exhausts no node, and all sleep when the old code is back', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  const { crowd } = tenants
  await tenants.write()
  await crowd.stop('n3')
  await crowd.open('n3', { machines: { tenant: tenantWith(2) } })
  await pause(40_000)

  await tenants.write()

  t.regex((await tenants.reasons('n3')).get('work-owed migration')!, /with a migration undone/)
  crowd.kill('n3')
  await crowd.open('n3')
  await tenants.untilAtRest()
  t.deepEqual(await tenants.rowCounts('n3'), new Set([3]))
  t.deepEqual(tenants.shortages, [])
})

test("one follower's full disk exhausts no node, and it catches up without a call", async (t) => {
  const tenants = await CrowdedTenants.start(t)
  const { disk } = currentWorld()!.machine('n3')
  await tenants.untilAtRest()
  disk.fill(0)

  await tenants.write('x'.repeat(300_000))

  disk.free()
  await tenants.untilAtRest()
  tenants.crowd.kill('n1')
  const local = { consistency: 'local' } as const
  for (const name of tenants.names) {
    const times = tenants.call(name, ({ queries }) => queries.times(undefined, local), {
      node: 'n3',
    })
    t.is((await times).length, 2)
  }
  t.deepEqual(tenants.shortages, [])
})

test('a node with a new disk copies the tenants a few at a time, and is ready when it has all', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  const { crowd } = tenants
  await tenants.untilAtRest()
  crowd.kill('n3')
  rmSync('/machines/n3/data', { recursive: true })

  await crowd.open('n3')
  await pause(5_000)
  t.true([...(await tenants.reasons('n3')).keys()].some((reason) => /^catching-up/.test(reason)))
  await tenants.write()

  await tenants.untilAtRest()
  t.deepEqual([...(await tenants.reasons('n3')).keys()], [])
  crowd.kill('n1')
  t.deepEqual(await tenants.rowCounts('n3'), new Set([2]))
  t.deepEqual(tenants.shortages, [])
})

test('timers that are due together in all tenants fire once, as soon as there is room', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  const atMs = Date.now() + 90_000
  for (const name of tenants.names) await tenants.call(name, ({ commands }) => commands.addAt(atMs))

  await until(() => Date.now() > atMs + 20_000, patiently)

  for (const name of tenants.names) {
    const [, firedMs = Infinity, ...more] = await tenants.call(name, ({ queries }) =>
      queries.times(),
    )
    t.true(firedMs >= atMs && firedMs < atMs + 20_000, `${name} fired after ${firedMs - atMs} ms`)
    t.deepEqual(more, [])
  }
  t.deepEqual(tenants.shortages, [])
})

test('tenants without notes are opened in turn, and are served meanwhile', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  const { crowd } = tenants
  await tenants.untilAtRest()
  for (const node of three) {
    crowd.kill(node)
    for (const name of tenants.names) rmSync(`/machines/${node}/data/${name}/asleep.json`)
  }

  await Promise.all(three.map((name) => crowd.open(name)))
  await crowd.on('n1', (node) => node.ready())

  await tenants.write()
  await tenants.untilAtRest()
  t.deepEqual(await tenants.rowCounts(), new Set([2]))
  t.deepEqual(tenants.shortages, [])
})

test('after a forced recovery, tenants that wait for a dead node do not hold up the others', async (t) => {
  const tenants = await CrowdedTenants.start(t)
  const { crowd, names } = tenants
  await tenants.untilAtRest()
  for (const name of three) await crowd.stop(name)
  for (const partition of ['_control', 'default', ...names])
    await forceRecovery(`/machines/n1/data/${partition}`)
  await crowd.open('n1')
  await crowd.on('n1', (node) => node.ready())

  // Each tenant must be opened once before n2 is gone, and then waits for n3.
  await crowd.on('n1', ({ cluster }) => cluster.removeNode({ node: 'n2', timeoutMs: 60_000 }))

  t.deepEqual(await tenants.rowCounts(), new Set([1]))
  t.deepEqual(tenants.shortages, [])
})
