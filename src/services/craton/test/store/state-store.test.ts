import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import { StateStore } from '../../store/state-store.js'
import { filesWith } from '../campaign/disk.js'

test('a compaction removes a value that a snapshot was still reading', async (t) => {
  const directory = await mkdtemp(path.join(tmpdir(), 'craton-'))
  const state = await StateStore.open(directory)
  t.teardown(() => state.close().then(() => rm(directory, { recursive: true })))
  const write = (value: string): Promise<void> => {
    state.put('key/ann', value)
    return state.flush(() => Promise.resolve())
  }
  const secret = randomBytes(16).toString('hex')
  await write(secret)
  const pass = state.batches()
  const first = pass.next()
  await write('erased')

  const compacted = state.compact('key/', 'key0')
  // Time for a compaction that does not wait for the pass.
  for (let round = 0; round < 5; round += 1) await state.deleteReplacedFiles()
  await pass.return(undefined)
  await compacted

  t.deepEqual((await first).value, [['key/ann', secret]])
  t.deepEqual(filesWith(directory, [secret]), [])
})
