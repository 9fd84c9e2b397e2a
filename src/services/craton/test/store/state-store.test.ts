import { randomBytes } from 'node:crypto'
import { readdirSync, readlinkSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { until } from 'clustor/testing'
import { StateStore } from '../../store/state-store.js'
import { filesWith } from '../campaign/disk.js'

/** The files of a directory whose bytes stay on the disk only because this process has them open. */
const deletedButOpen = (directory: string): string[] =>
  readdirSync('/proc/self/fd')
    .map(targetOf)
    .filter((file) => file.startsWith(directory) && file.endsWith('(deleted)'))

function targetOf(descriptor: string): string {
  try {
    return readlinkSync(`/proc/self/fd/${descriptor}`)
  } catch {
    // It was closed after it was listed.
    return ''
  }
}

const onLinux = process.platform === 'linux' ? test : test.skip

onLinux(
  'a compaction removes a value that a snapshot was still reading (needs /proc)',
  async (t) => {
    const directory = await mkdtemp(path.join(tmpdir(), 'craton-'))
    const state = await StateStore.open(directory)
    t.teardown(() => state.close().then(() => rm(directory, { recursive: true })))
    const write = (value: string): Promise<void> => {
      state.put('key/ann', value)
      return state.flush(() => Promise.resolve())
    }
    const secret = randomBytes(16).toString('hex')
    await write(secret)
    await state.compact('key/', 'key0')
    const pass = state.batches()
    const first = pass.next()
    await write('erased')

    const compacted = state.compact('key/', 'key0')
    await until(() => deletedButOpen(directory).length > 0)
    await pass.return(undefined)
    await compacted

    t.deepEqual((await first).value, [['key/ann', secret]])
    t.deepEqual(filesWith(directory, [secret]), [])
    t.deepEqual(deletedButOpen(directory), [])
  },
)

async function openState(t: ExecutionContext): Promise<StateStore> {
  const directory = await mkdtemp(path.join(tmpdir(), 'craton-'))
  const state = await StateStore.open(directory)
  t.teardown(() => state.close().then(() => rm(directory, { recursive: true })))
  return state
}

test('the filter of absent keys hides no key, whether it was written before, during or after its start', async (t) => {
  const state = await openState(t)
  const written: string[] = []
  const put = (name: string, count: number): void => {
    for (let number = 0; number < count; number++) {
      written.push(`id/${name}/${number}`)
      state.put(`id/${name}/${number}`, 'known')
    }
  }
  put('stored', 20_000)
  state.put('idle', 'beside the range')
  await state.flush()
  put('being-written', 10)

  await state.flush(() => {
    put('changed', 10)
    const built = state.filterAbsentKeys('id')
    put('during', 10)
    t.is(state.get('id/stored/7'), 'known')
    return built
  })
  put('after', 10)
  await state.flush()

  t.deepEqual(
    written.filter((key) => state.get(key) !== 'known'),
    [],
  )
  t.deepEqual([state.get('id/absent'), state.get('idle')], [undefined, 'beside the range'])
})

test('a value that was read follows later writes, removals and purges', async (t) => {
  const state = await openState(t)

  for (const value of ['first', 'second', undefined, 'third']) {
    if (value === undefined) state.remove('key/a')
    else state.put('key/a', value)
    t.is(state.get('key/a'), value)
    await state.flush()
    t.is(state.get('key/a'), value)
  }
  await state.purge({ from: 'key/', to: 'key0' })

  t.is(state.get('key/a'), undefined)
})

test('a pass over removed keys gives the event loop its turns', async (t) => {
  const state = await openState(t)
  for (let number = 0; number < 25_000; number++) state.remove(`key/${number}`)
  state.put('last', 'kept')
  await state.flush()
  const seen: unknown[] = []
  setImmediate(() => seen.push('turn'))

  for await (const batch of state.batches()) seen.push(batch)

  t.deepEqual(seen, ['turn', [['last', 'kept']]])
})
