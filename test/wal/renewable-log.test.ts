/** A log that begins anew behind a snapshot, while its disk is full. */
import test from 'ava'
import { setImmediate as turn } from 'node:timers/promises'

import { ClustorError } from '../../src/base/errors.js'
import { RenewableLog } from '../../src/wal/renewable-log.js'
import type { LogWrite, ReplicaLog } from '../../src/wal/replica-log.js'

const hardState = { term: 2, vote: 2, commitIndex: 0 }
const vote = { hardState } as unknown as LogWrite
const renewal = { hardState, beginAt: 10 } as unknown as LogWrite

/** Repeats all its writes in their order, as a replica does after a full disk has refused one. */
function onDisk(writes: readonly LogWrite[]) {
  const disk = { hasRoomForWrites: true, hasRoomForLog: true, logCount: 0 }
  const full = new ClustorError('ERR_DISK_FULL', 'no space')
  const open = (): ReplicaLog => {
    let isClosed = false
    disk.logCount += 1
    const persist: ReplicaLog['persist'] = (_, done) => {
      const refusal = disk.hasRoomForWrites ? null : full
      setImmediate(done, isClosed ? new ClustorError('ERR_CLOSED', 'closed') : refusal)
    }
    const close = async () => {
      isClosed = true
      await turn()
    }
    return { persist, close } as unknown as ReplicaLog
  }
  const log = new RenewableLog(open(), () =>
    disk.hasRoomForLog ? Promise.resolve(open()) : Promise.reject(full),
  )
  const persist = (write: LogWrite) =>
    new Promise((resolve) => log.persist(write, (error) => resolve(error?.code ?? 'stored')))
  return { disk, attempt: () => Promise.all(writes.map(persist)) }
}

test('the writes behind a renewal that finds no space can be repeated with it', async (t) => {
  const { disk, attempt } = onDisk([renewal, vote])
  disk.hasRoomForLog = false
  t.deepEqual(await attempt(), ['ERR_DISK_FULL', 'ERR_DISK_FULL'])

  disk.hasRoomForLog = true

  t.deepEqual(await attempt(), ['stored', 'stored'])
  t.is(disk.logCount, 2)
})

test('a renewal does not overtake a write that finds no space', async (t) => {
  const { disk, attempt } = onDisk([vote, renewal, vote])
  disk.hasRoomForWrites = false
  t.deepEqual(await attempt(), ['ERR_DISK_FULL', 'ERR_DISK_FULL', 'ERR_DISK_FULL'])
  t.is(disk.logCount, 1)

  disk.hasRoomForWrites = true

  t.deepEqual(await attempt(), ['stored', 'stored', 'stored'])
  t.is(disk.logCount, 2)
})
