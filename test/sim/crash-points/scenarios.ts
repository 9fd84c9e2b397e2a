import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'

import { asIndex, asReplica, asTerm } from '../../../src/base/ids.js'
import type { PartitionStorage } from '../../../src/node/replicas/partition-storage.js'
import { readReplacedLog, replaceLog } from '../../../src/node/replicas/copies.js'
import { entryKinds } from '../../../src/raft/entry-range.js'
import { SnapshotStore } from '../../../src/snapshot/snapshot-store.js'
import { persist } from '../../../src/wal/replica-log.js'
import { MemoryFiles } from '../../support/memory-files.js'
import { identity } from './machine.js'
import type { Machine } from './machine.js'

/** Work that changes what counts on a disk. */
export interface Scenario {
  readonly name: string
  /** What `describe` says once it is done. */
  readonly after: string
  work(storage: PartitionStorage, machine: Machine): Promise<void>
}

export const before = 'snapshot 5, log to 30, term 2, vote 3'

export const scenarios: readonly Scenario[] = [
  {
    name: 'take, flip and cut',
    after: 'snapshot 25, log to 30, term 2, vote 3',
    async work({ snapshots, log }: PartitionStorage): Promise<void> {
      await snapshots.take(stateAt(25))
      await log.truncatePrefix(asIndex(25))
      assert.ok(log.status().firstIndex > 10)
    },
  },
  {
    name: 'receive, install and flip',
    after: 'snapshot 100, log to 100, term 4, vote 3',
    async work({ snapshots, log }: PartitionStorage): Promise<void> {
      const place = { directory: 'p', owner: identity, files: new MemoryFiles(), keptMax: 1 }
      const sender = await SnapshotStore.open({ ...place, keys: () => undefined, nowMs: () => 0 })
      const sent = await sender.take(stateAt(100))
      const incoming = await snapshots.receive(sent.manifest)
      for (const at of incoming.missing) await incoming.put(at, await sent.storedChunk(at))
      snapshots.expect(await incoming.complete())
      await persist(log, { beginAt: asIndex(101), hardState: hardStateAt(100, 4) })
    },
  },
  {
    name: 'repair',
    after: 'snapshot 0, log to 0, term 0, vote 0, abstains before 40',
    async work({ log }: PartitionStorage, { files }: Machine): Promise<void> {
      await log.close()
      await replaceLog('/data', 'p', { votesFrom: asIndex(40) }, files)
    },
  },
]

/** Several segments of log, and an old snapshot. */
export async function prepare(machine: Machine): Promise<PartitionStorage> {
  const storage = await machine.open()
  const { log, snapshots } = storage
  for (let first = 1; first <= 30; first += 3) {
    const payloads = [first, first + 1, first + 2].map(payloadAt)
    const frames = log.encode(asTerm(2), asIndex(first), entryKinds.normal, payloads)
    await persist(log, { frames, hardState: hardStateAt(first + 2, 2) })
  }
  await snapshots.take(stateAt(5))
  return storage
}

/** Starts as a node does, and reads every byte that counts. */
export async function describe(
  machine: Machine,
): Promise<{ storage: PartitionStorage; state: string }> {
  const replaced = await readReplacedLog('/data', 'p', machine.files)
  const storage = await machine.open()
  const {
    log,
    snapshots: { newest },
  } = storage
  const { entries, hardState } = log.recovered
  const covered = newest?.index ?? 0
  if (newest !== null) assert.equal(await text(newest.machineState()), `state ${covered}`)
  for (let index = asIndex(covered + 1); index <= entries.lastIndex; index++) {
    assert.ok(payloadAt(index).equals(log.payload(await log.read(index, index, 1), 0)))
  }
  const abstains = replaced === null ? '' : `, abstains before ${replaced.votesFrom}`
  const votes = `term ${hardState.term}, vote ${hardState.vote}${abstains}`
  return { storage, state: `snapshot ${covered}, log to ${entries.lastIndex}, ${votes}` }
}

const payloadAt = (index: number): Buffer => Buffer.alloc(5_000, index)

const hardStateAt = (commitIndex: number, term: number) => ({
  term: asTerm(term),
  vote: asReplica(3),
  commitIndex: asIndex(commitIndex),
})

const stateAt = (index: number) => ({
  index,
  term: 2,
  replicaState: [Buffer.from('replica')],
  machineState: [Buffer.from(`state ${index}`)],
})
