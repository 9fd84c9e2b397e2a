import test from 'ava'
import type { ExecutionContext } from 'ava'

import { IncomingSnapshot } from '../../src/snapshot/incoming-snapshot.js'
import { SnapshotStore } from '../../src/snapshot/snapshot-store.js'
import type { SnapshotStoreOptions } from '../../src/snapshot/snapshot-store.js'
import { chunkBytes } from '../../src/snapshot/snapshot-writer.js'
import type { SnapshotSource } from '../../src/snapshot/snapshot-writer.js'
import type { StoredSnapshot } from '../../src/snapshot/stored-snapshot.js'
import { KeyRing } from '../../src/wal/key-ring.js'
import { Crash, crashKinds, MemoryFiles } from '../support/memory-files.js'

const owner = { cluster: 'shop', partition: 'orders' }
const key = (fill: number): Uint8Array => new Uint8Array(32).fill(fill)
const ringOf = (fill: number): KeyRing =>
  KeyRing.fromBytes({
    dek: { 1: key(fill) },
    mac: { 1: key(fill + 1) },
    activeDek: 1,
    activeMac: 1,
  })

const open = (files: MemoryFiles, more: Partial<SnapshotStoreOptions> = {}) =>
  SnapshotStore.open({
    directory: 'p',
    owner,
    files,
    keys: () => undefined,
    nowMs: () => 1_784_000_000_000,
    keptMax: 1,
    ...more,
  })

const source = (index: number, machine = [`state at ${index}`]): SnapshotSource => ({
  index,
  term: 3,
  replicaState: [Buffer.from(`replica at ${index}`)],
  machineState: machine.map((text) => Buffer.from(text)),
})

async function contentOf(snapshot: StoredSnapshot | null): Promise<string | null> {
  if (snapshot === null) return null
  const chunks: Uint8Array[] = [await snapshot.replicaState()]
  for await (const chunk of snapshot.machineState()) chunks.push(chunk)
  return Buffer.concat(chunks).toString()
}

const whole = (index: number): string => `replica at ${index}state at ${index}`

test('a snapshot is there again after a restart, and the one before it is gone', async (t) => {
  const files = new MemoryFiles()
  const store = await open(files)

  await store.take(source(10))
  await store.take(source(20))

  const again = await open(files.restarted())
  t.is(await contentOf(again.newest), whole(20))
  t.is(again.newest?.takenMs, 1_784_000_000_000)
  t.is((await again.list()).length, 1)
})

test('a large state is cut into chunks, and comes back as it was', async (t) => {
  const text = 'x'.repeat(chunkBytes - 5)
  const store = await open(new MemoryFiles())

  const snapshot = await store.take(source(1, [text, 'yyyyyyyyyy', text]))

  t.is(snapshot.manifest.chunks.length, 1 + 2)
  t.is(await contentOf(snapshot), `replica at 1${text}yyyyyyyyyy${text}`)
})

test('a damaged snapshot is replaced by one of the same entry, at every moment whole or damaged as before', async (t) => {
  const files = new MemoryFiles()
  const store = await open(files)
  const rotten = await store.take(source(10))
  t.is(await store.take(source(10, ['another'])), rotten)

  store.noteDamage(rotten)
  t.true(store.isDamaged)
  await store.take(source(10))

  t.false(store.isDamaged)
  const again = await open(files.restarted())
  t.is(await contentOf(again.newest), whole(10))
  t.not(again.newest?.manifest.manifest_id, rotten.manifest.manifest_id)
})

test('a snapshot that is being pulled stays until it is let go', async (t) => {
  const store = await open(new MemoryFiles())
  const first = await store.take(source(10))
  const release = store.pin(first)

  await store.take(source(20))
  t.is(await contentOf(first), whole(10))

  release()
  await store.take(source(30))
  await t.throwsAsync(() => contentOf(first), { code: 'ERR_SNAPSHOT_CORRUPT' })
})

test('with keys a snapshot is signed, and its bytes are unreadable', async (t) => {
  const files = new MemoryFiles()
  const store = await open(files, { keys: () => ringOf(1) })
  const snapshot = await store.take(source(10))

  t.is(await contentOf(snapshot), whole(10))
  t.false((await snapshot.storedChunk(0)).includes('replica'))

  await refused(t, files, ringOf(5), 'ERR_SNAPSHOT_REFUSED')
})

test('S08: a node with keys refuses an unsigned snapshot, and everybody one of another partition', async (t) => {
  const files = new MemoryFiles()
  await (await open(files)).take(source(10))

  await refused(t, files, ringOf(1), 'ERR_SNAPSHOT_REFUSED')
  await t.throwsAsync(() => open(files, { owner: { ...owner, partition: 'other' } }), {
    code: 'ERR_SNAPSHOT_REFUSED',
  })
})

test('rot in any file of a snapshot is found', async (t) => {
  const files = new MemoryFiles()
  const snapshot = await (await open(files)).take(source(10))
  const names = files.paths.filter((path) => path.startsWith(snapshot.directory))

  t.is(names.length, 3)
  for (const path of names) {
    const rotten = files.restarted()
    rotten.rot(path, 30)
    const read = async () => contentOf((await open(rotten)).newest)
    if (!path.endsWith('.json')) rotten.rot(path, 30)
    if (!path.endsWith('.json')) rotten.rot(path)
    await t.throwsAsync(read, { code: 'ERR_SNAPSHOT_CORRUPT' }, path)
  }
})

test('a crash at any call of taking a snapshot leaves the old one or the new one', async (t) => {
  const before = new MemoryFiles()
  await (await open(before)).take(source(10))

  const outcomes = await crashEverywhere(t, before, async (files) => {
    await (await open(files)).take(source(20))
  })

  t.deepEqual(outcomes, new Set([whole(10), whole(20)]))
})

test('S04: a crash at any call of installing a snapshot leaves the old state or the new one', async (t) => {
  const sender = await (
    await open(new MemoryFiles())
  ).take(source(20, ['a'.repeat(chunkBytes), 'b']))
  const before = new MemoryFiles()
  await (await open(before)).take(source(10))

  const logs = new Map<string | null, Set<string>>()
  const outcomes = await crashEverywhere(
    t,
    before,
    async (files) => {
      const options = { directory: 'p', files, keys: undefined, owner }
      const incoming = await IncomingSnapshot.begin(sender.manifest, options)
      for (const at of incoming.missing) await incoming.put(at, await sender.storedChunk(at))
      await (await open(files)).adopt(await incoming.complete())
    },
    (store, content) => {
      logs.set(content, (logs.get(content) ?? new Set()).add(store.logDirectory))
    },
  )

  const installed = await contentOf(sender)
  t.deepEqual(outcomes, new Set([whole(10), installed]))
  t.deepEqual(logs.get(whole(10)), new Set(['p/wal']))
  t.deepEqual(logs.get(installed), new Set(['p/wal-21']))
})

test('S07: a transfer goes on with the chunks that it has', async (t) => {
  const sender = await (await open(new MemoryFiles())).take(source(20))
  const files = new MemoryFiles()
  const options = { directory: 'p', files, keys: undefined, owner }
  const incoming = await IncomingSnapshot.begin(sender.manifest, options)
  await incoming.put(0, await sender.storedChunk(0))

  await t.throwsAsync(async () => incoming.put(1, await sender.storedChunk(0)), {
    code: 'ERR_SNAPSHOT_CORRUPT',
  })

  await incoming.complete()
  const again = await IncomingSnapshot.begin(sender.manifest, {
    ...options,
    files: files.restarted(),
  })
  t.deepEqual(again.missing, [1])
})

/** Runs the work once for each call at which it can be interrupted, and each way in which that can happen, and looks what the next
 *  start finds: something whole, on which the work can be done again. */
async function crashEverywhere(
  t: ExecutionContext,
  before: MemoryFiles,
  work: (files: MemoryFiles) => Promise<void>,
  look: (store: SnapshotStore, content: string | null) => void = () => undefined,
): Promise<Set<string | null>> {
  const complete = before.restarted()
  await work(complete)
  t.true(complete.calls > 5)
  const outcomes = new Set<string | null>()
  for (let call = 1; call <= complete.calls; call++) {
    for (const kind of crashKinds) {
      const files = before.restarted()
      files.crashAt(call, kind)
      await t.throwsAsync(() => work(files), { instanceOf: Crash }, `call ${call} ${kind}`)
      const survivors = files.restarted()
      const store = await open(survivors)
      const content = await contentOf(store.newest)
      outcomes.add(content)
      look(store, content)
      await store.sweep()
      await work(survivors)
    }
  }
  return outcomes
}

async function refused(
  t: ExecutionContext,
  files: MemoryFiles,
  ring: KeyRing,
  code: string,
): Promise<void> {
  await t.throwsAsync(() => open(files, { keys: () => ring }), { code })
}

test('a write that fails while the machine is slow fails the snapshot, and the next start removes its chunks', async (t) => {
  const files = new MemoryFiles()
  const store = await open(files)
  async function* machineState(): AsyncGenerator<Uint8Array> {
    files.crashAt(1, 'torn')
    yield Buffer.alloc(chunkBytes)
    await new Promise(setImmediate)
  }

  await t.throwsAsync(() => store.take({ ...source(10), machineState: machineState() }), {
    instanceOf: Crash,
  })

  const survivors = files.restarted()
  await (await open(survivors)).sweep()
  t.deepEqual(survivors.paths, [])
})

test('a foreign, unsigned or changed snapshot is refused before anything of it is written', async (t) => {
  const keys = (): KeyRing => ringOf(1)
  const manifestOf = async (more: Partial<SnapshotStoreOptions>) =>
    (await (await open(new MemoryFiles(), more)).take(source(10))).manifest
  const files = new MemoryFiles()
  const store = await open(files, { keys })

  for (const manifest of [
    await manifestOf({}),
    await manifestOf({ keys: () => ringOf(5) }),
    await manifestOf({ keys, owner: { ...owner, cluster: 'other' } }),
    { ...(await manifestOf({ keys })), base_index: 11 },
  ]) {
    await t.throwsAsync(() => store.receive(manifest), { message: /signed|cluster other|hash/ })
  }

  t.is(files.calls, 0)
})

test('on a full disk an older snapshot gives way to a new one, and the newest never does', async (t) => {
  let filesMax = Infinity
  class FewFiles extends MemoryFiles {
    override write(path: string, bytes: Uint8Array): Promise<void> {
      if (this.paths.length < filesMax) return super.write(path, bytes)
      return Promise.reject(Object.assign(new Error('no space'), { code: 'ENOSPC' }))
    }
  }
  const files = new FewFiles()
  const store = await open(files, { keptMax: 3 })
  for (const index of [10, 20]) await store.take(source(index))

  filesMax = files.paths.length + 1
  await store.take(source(30))
  t.is((await store.names()).length, 2)

  filesMax = 0
  await t.throwsAsync(() => store.take(source(40)), { code: 'ENOSPC' })
  t.is(await contentOf(store.newest), whole(30))
})

test('a transfer that goes on syncs the chunks that a killed process left in the page cache', async (t) => {
  const sender = await (await open(new MemoryFiles())).take(source(20))
  const files = new MemoryFiles()
  const options = { directory: 'p', files, keys: undefined, owner }
  const killed = await IncomingSnapshot.begin(sender.manifest, options)
  await killed.put(0, await sender.storedChunk(0))
  const synced: string[] = []
  files.settle = (path) => {
    synced.push(path)
    return Promise.resolve()
  }

  await IncomingSnapshot.begin(sender.manifest, options)

  t.deepEqual(synced, [`${killed.snapshot.directory}/chunk-000000`])
})
