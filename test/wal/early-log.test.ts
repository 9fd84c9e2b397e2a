import test from 'ava'
import { ClustorError } from '../../src/base/errors.js'
import { asIndex } from '../../src/base/ids.js'
import { EarlyLog } from '../../src/wal/early-log.js'
import type { LogWrite, ReplicaLog } from '../../src/wal/replica-log.js'

type Done = (error: ClustorError | null) => void

/** A log whose disk answers when the test says so. */
function slowLog(): { log: EarlyLog; disk: Done[]; calls: string[] } {
  const disk: Done[] = []
  const calls: string[] = []
  const inner = {
    recovered: { hardState: { term: 1, vote: 1, commitIndex: 0 } },
    persist: (_write: LogWrite, done: Done) => disk.push(done),
    read: (first: number, last: number) => calls.push(`read ${first} to ${last}`),
    truncatePrefix: (before: number) => calls.push(`truncate before ${before}`),
    status: () => ({ firstIndex: 1 }),
  } as unknown as ReplicaLog
  return { log: new EarlyLog(inner, () => Promise.reject(new Error('not asked for'))), disk, calls }
}

const entriesFrom = (firstIndex: number): LogWrite =>
  ({ frames: { range: { firstIndex } } }) as unknown as LogWrite
const entries = entriesFrom(1)
const vote = { hardState: { term: 2, vote: 2, commitIndex: 0 } } as unknown as LogWrite
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

test('entries are answered before the disk, votes after it, and all in call order', async (t) => {
  const { log, disk } = slowLog()
  const answered: string[] = []
  for (const [name, write] of Object.entries({ first: entries, vote, second: entries })) {
    log.persist(write, () => answered.push(name))
  }
  await turn()
  t.deepEqual(answered, ['first'])

  disk[0]?.(null)
  disk[1]?.(null)

  t.deepEqual(answered, ['first', 'vote', 'second'])
})

test('after an answered write has failed every later one fails, so that the replica stops', async (t) => {
  const { log, disk } = slowLog()
  const answers: (string | null)[] = []
  const note: Done = (error) => answers.push(error?.code ?? null)
  log.persist(entries, note)
  await turn()
  disk[0]?.(new ClustorError('ERR_DISK_FULL', 'no space'))

  log.persist(entries, note)
  await turn()

  t.deepEqual(answers, [null, 'ERR_LOG_POISONED'])
})

test('a read or a compaction of answered entries waits until the disk has them', async (t) => {
  const { log, disk, calls } = slowLog()
  for (const index of [2, 3]) log.persist(entriesFrom(index), () => undefined)
  await turn()

  const ends = [1, 2, 3].map((last) => log.read(asIndex(1), asIndex(last), 100))
  const compaction = log.truncatePrefix(asIndex(3))
  await turn()
  t.deepEqual(calls.splice(0), ['read 1 to 1'])

  disk[0]?.(null)
  await compaction
  t.deepEqual(calls.splice(0), ['read 1 to 2', 'truncate before 3'])

  disk[1]?.(new ClustorError('ERR_DISK_FULL', 'no space'))
  await t.throwsAsync(Promise.all(ends), { code: 'ERR_LOG_POISONED' })
  t.deepEqual(calls, [])
})
