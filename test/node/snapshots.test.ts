import { readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'

import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import type { CommittedBatch, StateMachine } from '../../src/apply/state-machine.js'
import type { ClustorError } from '../../src/base/errors.js'
import { asIndex } from '../../src/base/ids.js'
import type { LogIndex } from '../../src/base/ids.js'
import { forceRecovery } from '../../src/node/recovery/force-recovery.js'
import { Node } from '../../src/node/node.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import type { Partition } from '../../src/replica/replica.js'
import { inspectSurvivor } from '../../src/node/replicas/survivor.js'
import { verifyDirectory } from '../../src/wal/inspect.js'
import { KeyRing } from '../../src/wal/key-ring.js'
import { LoopbackCluster, putCommand, untilChange } from '../cluster/loopback-cluster.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

class Counter implements StateMachine {
  total = 0
  /** Entries that this process applied. */
  appliedCount = 0

  apply(batch: CommittedBatch): readonly unknown[] {
    this.appliedCount += batch.length
    return batch.map(({ payload }) => (this.total += payload.length))
  }

  async *snapshot(): AsyncGenerator<Uint8Array, void, undefined> {
    yield await Promise.resolve(Buffer.from(String(this.total)))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.total = Number(await text(chunks))
  }
}

/** Keeps its state in files of its own: what `kept` holds outlives the process. */
class KeptCounter extends Counter {
  readonly #kept: { total: number; index: number }

  constructor(kept: { total: number; index: number }) {
    super()
    this.#kept = kept
    this.total = kept.total
  }

  override apply(batch: CommittedBatch): readonly unknown[] {
    const results = super.apply(batch)
    this.#kept.total = this.total
    this.#kept.index = batch.at(-1)?.index ?? this.#kept.index
    return results
  }

  durableIndex(): LogIndex {
    return asIndex(this.#kept.index)
  }
}

const small = { segmentBytes: 64 * 1024, ledgerBytesMax: 64 * 1024, logKeepBytes: 0 }

async function start(
  t: ExecutionContext,
  dataDir: string,
  more: Partial<NodeOptions> = {},
  stateMachine = (): Counter => new Counter(),
): Promise<{ node: Node; partition: Partition<Counter> }> {
  const loopback = { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' }
  const options = { cluster: 'c', nodeId: 'n1', dataDir, ...loopback, ...small, ...more }
  const node = await Node.open(options)
  t.teardown(() => node.close())
  const partition = await node.openPartition('p', { stateMachine })
  while (partition.status().role !== 'leader') await partition.nextChange()
  return { node, partition }
}

/** More than a segment, so that there is something to cut. */
async function fill(partition: Partition<Counter>): Promise<void> {
  await Promise.all(Array.from({ length: 40 }, () => partition.propose(Buffer.alloc(8_000))))
}

test('a node starts from its snapshot, and its log is cut on disk', async (t) => {
  const dataDir = temporaryDirectory(t)
  const { node, partition } = await start(t, dataDir)
  await fill(partition)
  const taken = await partition.snapshot()
  await partition.propose(Buffer.alloc(5))
  t.true(partition.status().firstIndex > 30)
  await node.close()

  const again = await start(t, dataDir)

  const { total, appliedCount } = await again.partition.read((machine) => machine)
  t.is(total, 40 * 8_000 + 5)
  t.is(appliedCount, 1)
  t.is(again.partition.status().snapshots?.index, taken.index)
  t.is((await verifyDirectory(join(dataDir, 'p'))).verdict, null)
})

test('a machine with files of its own is given nothing twice, with a snapshot and without', async (t) => {
  const dataDir = temporaryDirectory(t)
  const kept = { total: 0, index: 0 }
  const machine = (): Counter => new KeptCounter(kept)
  const first = await start(t, dataDir, {}, machine)
  const session = await first.partition.openSession()
  const stamp = session.next()
  const { index } = await first.partition.propose(Buffer.alloc(7), { session: stamp })
  await first.node.close()

  const second = await start(t, dataDir, {}, machine)
  const retry = second.partition.propose(Buffer.alloc(7), { session: stamp })
  const gone = await t.throwsAsync<ClustorError>(() => retry, { code: 'ERR_RESULT_GONE' })
  t.is(gone.fields['appliedIndex'], index)
  await fill(second.partition)
  await second.partition.snapshot()
  await second.partition.propose(Buffer.alloc(1))
  await second.node.close()

  const third = await start(t, dataDir, {}, machine)
  const { total, appliedCount } = await third.partition.read((found) => found)
  t.is(total, 7 + 40 * 8_000 + 1)
  t.is(appliedCount, 0)
})

test('a node that was away while the others cut their logs gets a snapshot over the network', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll({ ...small, logKeepBytes: 0 })
  const leader = await cluster.leader()
  const away = cluster.names.find((name) => name !== leader.status().leader) ?? ''
  await cluster.stop(away)
  const value = 'v'.repeat(8_000)
  for (let at = 0; at < 40; at++) await leader.propose(putCommand(`k${at}`, value))
  await leader.snapshot()
  t.true(leader.status().firstIndex > 20)

  const back = await cluster.start(away)
  await untilChange(back, () => back.readLocal((machine) => machine.count({})).value === 40)

  t.true(back.status().firstIndex > 20)
  t.deepEqual(
    cluster.problems.filter(({ code }) => code === 'ERR_INVARIANT'),
    [],
  )
})

test('with keys snapshots are encrypted, and without them the node does not start', async (t) => {
  const dataDir = temporaryDirectory(t)
  const key = (byte: number): Uint8Array => new Uint8Array(32).fill(byte)
  const ring = { dek: { 1: key(1) }, mac: { 1: key(2) }, activeDek: 1, activeMac: 1 }
  const { node, partition } = await start(t, dataDir, { keys: KeyRing.fromBytes(ring) })
  await fill(partition)
  await partition.snapshot()
  t.like((await partition.snapshots.list())[0], { signed: true, encrypted: true })
  await node.close()

  await t.throwsAsync(() => start(t, dataDir), { code: 'ERR_KEY_UNKNOWN_EPOCH' })
  const again = await start(t, dataDir, { keys: KeyRing.fromBytes(ring) })
  t.is(await again.partition.read(({ total }) => total), 40 * 8_000)
})

test('behind a cut a partition is still in the epoch that a recovery by force began', async (t) => {
  const dataDir = temporaryDirectory(t)
  const directory = join(dataDir, 'p')
  const first = await start(t, dataDir)
  await fill(first.partition)
  await first.node.close()
  const { epoch } = await forceRecovery(directory)

  const second = await start(t, dataDir)
  await fill(second.partition)
  await second.partition.snapshot()
  await second.node.close()

  t.is((await inspectSurvivor(directory)).epoch, epoch)
  t.deepEqual(
    readdirSync(directory).filter((name) => name.startsWith('wal')),
    ['wal'],
  )
})

test('log and snapshots go to their volumes, follow when those move, and are missed when they are gone', async (t) => {
  const root = temporaryDirectory(t)
  const dataDir = join(root, 'data')
  const volumes = { walDir: join(root, 'wal'), snapshotDir: join(root, 'snapshots') }
  const first = await start(t, dataDir)
  await fill(first.partition)
  await first.partition.snapshot()
  await first.partition.propose(Buffer.alloc(1))
  await t.throwsAsync(() => start(t, dataDir, volumes), { code: 'ERR_LOCKED' })
  await first.node.close()

  const second = await start(t, dataDir, volumes)
  await second.partition.snapshot()
  await second.partition.propose(Buffer.alloc(1))
  await second.node.close()
  t.notRegex(readdirSync(join(dataDir, 'p')).join(), /wal|snapshots/)
  t.is((await verifyDirectory(join(dataDir, 'p'))).verdict, null)

  const walDir = join(root, 'elsewhere')
  await t.throwsAsync(() => start(t, dataDir, { walDir }), { message: /move the contents/ })
  renameSync(volumes.walDir, walDir)
  await t.throwsAsync(() => start(t, dataDir, volumes), { message: /is mounted/ })
  const third = await start(t, dataDir, { walDir })
  t.is(await third.partition.read(({ total }) => total), 40 * 8_000 + 2)
})
