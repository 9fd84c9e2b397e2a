import { cpSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import { textHash } from '../../core/record.js'
import { StateStore } from '../../store/state-store.js'
import { flipBit, seed, seededNumbers } from './flip.js'

const keysInRound = 600

/** Each round overwrites some keys and adds others. */
const entriesOf = (round: number): [string, string][] =>
  Array.from({ length: keysInRound }, (_, order) => [
    `stream/with/a/long/name/${String(round * 300 + order).padStart(5, '0')}`,
    textHash(`${round}/${order}`),
  ])

async function contentsOf(state: StateStore): Promise<string> {
  const entries = []
  for await (const batch of state.batches()) entries.push(...batch)
  const isFound = entries.every(([key, value]) => state.get(key) === value)
  return textHash(JSON.stringify([entries, isFound]))
}

test('a database with a flipped bit is refused, or has what it had after one of its last writes', async (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'craton-leveldb-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const [intact, copy] = [path.join(folder, 'intact'), path.join(folder, 'copy')]
  const history: string[] = []
  // Opening turns the first three rounds into a table. The others stay in the write-ahead log.
  for (const rounds of [
    [0, 1, 2],
    [3, 4, 5],
  ]) {
    const state = await StateStore.open(intact)
    for (const round of rounds) {
      for (const entry of entriesOf(round)) state.put(...entry)
      await state.flush()
      history.push(await contentsOf(state))
    }
    await state.verify()
    await state.close()
  }
  const below = seededNumbers()
  const refused = new Set<string>()

  for (const name of readdirSync(intact).filter((each) => !/^LO(G|CK)/.test(each))) {
    for (let count = 0; count < 20; count += 1) {
      rmSync(copy, { recursive: true, force: true })
      cpSync(intact, copy, { recursive: true })
      const offset = below(statSync(path.join(copy, name)).size)
      flipBit(path.join(copy, name), offset, below(8))
      const place = `${name} at ${offset}, with SEED=${seed}`
      const state = await StateStore.open(copy).catch((error: unknown) => {
        t.like(error, { code: 'log_damaged' }, place)
        refused.add(name.replace(/[\d.-]/g, ''))
      })
      if (state === undefined) continue
      t.true(history.slice(name.endsWith('.log') ? 2 : -1).includes(await contentsOf(state)), place)
      await state.close()
    }
  }

  t.deepEqual([...refused].sort(), ['CURRENT', 'MANIFEST', 'ldb', 'log'])
})

test('a compaction does not give a damaged table a valid checksum', async (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'craton-leveldb-'))
  const state = await StateStore.open(folder)
  t.teardown(() => state.close().then(() => rmSync(folder, { recursive: true })))
  for (const entry of entriesOf(0)) state.put(...entry)
  await state.flush()
  await state.compact('stream/', 'stream0')
  for (const name of readdirSync(folder).filter((each) => each.endsWith('.ldb')))
    flipBit(path.join(folder, name), 50)

  await t.throwsAsync(state.compact('stream/', 'stream0'), { code: 'log_damaged' })
  await t.throwsAsync(state.verify(), { code: 'log_damaged' })
})
