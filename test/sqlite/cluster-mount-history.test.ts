/** `MOUNT_HISTORY_SECONDS` lengthens the faults. */
import { setTimeout as pause } from 'node:timers/promises'

import test from 'ava'

import { SeededRandom } from '../../src/base/random.js'
import { Client } from '../../src/client.js'
import { until } from '../../src/testing.js'
import { openNetwork } from '../cluster/network/open-network.js'
import { Nemesis, nemesisNames } from '../history/nemesis.js'
import { Recorder } from '../history/recorder.js'
import type { Call, Result } from '../history/recorder.js'
import { historySettings, mountDisks } from '../history/run-history.js'
import { checkLinearizability } from '../sim/checkers/linearizability.js'
import type { Operation } from '../sim/history.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import type { App } from './fixtures/mounted-app.js'
import { MountedCluster } from './fixtures/mounted-cluster.js'

const seconds = Number(process.env['MOUNT_HISTORY_SECONDS'] ?? 6)
const random = new SeededRandom(seconds)

/** Runs in the application. */
function perform({ db, attempt }: App, { op, key, value, expected }: Call): Result | string {
  const version = Math.ceil(Math.random() * 2 ** 48)
  const select = () => db.prepare('SELECT value, version FROM rows WHERE key = ?').get(key)
  let result: Result | undefined
  const outcome = attempt(() => {
    if (op === 'get') {
      result = { value: null, version: 0, ...select() }
    } else if (op === 'delete') {
      const row = db.prepare('DELETE FROM rows WHERE key = ? RETURNING version').get(key)
      result = { done: true, previousVersion: Number(row?.['version'] ?? 0), version: 0 }
    } else {
      db.exec(op === 'put' ? 'BEGIN IMMEDIATE' : 'BEGIN')
      const previousVersion = Number(select()?.['version'] ?? 0)
      const done = op === 'put' || previousVersion === expected
      if (done) db.prepare('REPLACE INTO rows VALUES (?, ?, ?)').run(key, value, version)
      db.exec('COMMIT')
      result = { done, previousVersion, version: done ? version : previousVersion }
    }
  })
  if (outcome === 'ok') return result!
  attempt(() => db.exec('ROLLBACK'))
  return outcome
}

/** Two clients use each application, until `isOver` and until each has had some successes. */
async function record(
  cluster: MountedCluster,
  isOver: () => boolean,
  errors: Set<string>,
): Promise<Operation[]> {
  const startedNs = process.hrtime.bigint()
  const histories = [...cluster.names, ...cluster.names].map(async (name, at) => {
    const recorder = new Recorder(`c${at}`, {
      random: new SeededRandom(random.nextUint32()),
      startedNs,
    })
    let successCount = 0
    const send = async (call: Call): Promise<Result> => {
      while (!cluster.isRunning(name)) await pause(50)
      const result = await cluster.run(name, perform, call).catch((cause: unknown) => {
        // The outcome in that error is not about the call, which may have committed before a kill.
        throw new Error('the application has not replied', { cause })
      })
      if (typeof result !== 'string') {
        successCount += 1
        return result
      }
      errors.add(result)
      throw Object.assign(new Error(result), {
        outcome: result.startsWith('SQLITE_IOERR_FSYNC') ? 'unknown' : 'not-applied',
      })
    }
    await recorder.runWith(
      send,
      () => isOver() && (successCount >= 15 || recorder.history.length > 300),
    )
    return recorder.history
  })
  return (await Promise.all(histories)).flat()
}

test('mounted writers are linearizable through kills, pauses, partitions and full disks, and after a rollback', async (t) => {
  const directory = temporaryDirectory(t)
  // Between network namespaces, a follower could not reach its leader's client port.
  const [disks, network] = [mountDisks(directory, 3), await openNetwork(3, 'proxies')]
  t.teardown(() => {
    network.close()
    for (const disk of disks.values()) disk.unmount()
  })
  const cluster = new MountedCluster(
    await MountedCluster.prepare({ owner: t, directory, hosts: network }),
  )
  for (const name of cluster.names)
    cluster.configure(name, {
      backupTo: cluster.path('backup'),
      options: { ...historySettings, snapshotIntervalMs: 5_000, backupLagMs: 500 },
    })
  await Promise.all(cluster.names.map((name) => cluster.startNode(name)))
  const exec = (name: string, sql: string) =>
    cluster.run(name, ({ db }, text: string) => db.exec(text), sql)
  const create = 'CREATE TABLE rows (key TEXT PRIMARY KEY, value, version)'
  await exec('n1', 'PRAGMA user_version = 1')
  await exec('n1', 'PRAGMA user_version')
  await using client = await Client.connect({
    endpoints: [cluster.endpoint('n1')],
    requestTimeoutMs: 60_000,
  })
  const { appliedIndex: index } = await client.status<{ appliedIndex: number }>({
    partition: 'shop',
  })
  // After the rollback, the two tables swap their pages under the same schema cookie.
  await exec('n1', `${create}; CREATE TABLE other (v)`)
  await until(() => client.cluster.previewRollback({ partition: 'shop', index }))
  const errors = new Set<string>()
  const nemesis = new Nemesis({ cluster, network, disks }, { random, kinds: nemesisNames })
  const endMs = performance.now() + 1_000 * seconds
  const isOver = () => nemesis.hasTriedAll && performance.now() > endMs

  const [before] = await Promise.all([record(cluster, isOver, errors), nemesis.run(isOver)])
  // A rollback stages its log in segments of the default size.
  for (const disk of disks.values()) disk.grow(2 ** 29)
  await cluster.settled()
  await exec('n3', "BEGIN; INSERT INTO other VALUES ('abandoned')")
  await client.cluster.rollBackPartition({ partition: 'shop', index })
  await exec('n2', `CREATE TABLE other (v); ${create}`)
  await t.throwsAsync(exec('n3', 'COMMIT'), { message: /nothing was stored/ })
  const after = await record(cluster, () => true, errors)

  t.true(after.filter(({ outcome }) => outcome === 'ok').length >= 90)
  t.log(before.length, nemesis.counts, [...errors])
  for (const [phase, history] of Object.entries({ before, after })) {
    const verdict = checkLinearizability(history)
    const involved = history.filter(({ key }) => 'key' in verdict && key === verdict.key)
    const details = `${phase} the rollback: ${JSON.stringify(involved)}`
    t.deepEqual(verdict, { kind: 'linearizable' }, details)
  }
  t.deepEqual(
    [...errors].filter((error) => !/^SQLITE_(BUSY|FULL|IOERR|PROTOCOL)/.test(error)),
    [],
  )
  t.deepEqual(
    await cluster.run('n1', ({ column }) => [
      ...column('SELECT * FROM other'),
      ...column('PRAGMA integrity_check'),
    ]),
    ['ok'],
  )
})
