import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'

import { asIndex, asReplica, asTerm } from '../../src/base/ids.js'
import type { ControlMap } from '../../src/transport/wire/control-codec.js'
import { AnchorExchange } from '../../src/node/members/anchor-exchange.js'
import type { AnchorExchangePorts } from '../../src/node/members/anchor-exchange.js'
import { AnchorTable, anchorsFileOf, holdsAnchor } from '../../src/node/members/anchors.js'
import type { AnchorRow } from '../../src/node/members/anchors.js'
import { entryKinds } from '../../src/raft/entry-range.js'
import type { RecoveredEntries } from '../../src/raft/core-options.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const ignore = (): void => undefined

const row = (more: Partial<AnchorRow> = {}): AnchorRow => ({
  replica: asReplica(1),
  partition: 'orders',
  incarnation: 7,
  epoch: 1,
  index: 10,
  term: 2,
  ...more,
})

/** A log with entries 5 to 9 of term 2 and 10 to 12 of term 4. */
const entries: RecoveredEntries = {
  firstIndex: asIndex(5),
  lastIndex: asIndex(12),
  prevTerm: asTerm(0),
  runs: [
    { term: asTerm(2), kind: entryKinds.normal, count: 5 },
    { term: asTerm(4), kind: entryKinds.normal, count: 3 },
  ],
  byteLengths: new Uint32Array(8),
}

const cases = [
  { name: 'the last entry of a run', index: 9, term: 2, expected: true },
  { name: 'the first entry of the next one', index: 10, term: 4, expected: true },
  { name: 'another entry of that index', index: 10, term: 3, expected: false },
  { name: 'an entry whose term was not told', index: 10, term: 0, expected: true },
  { name: 'an entry behind the end', index: 13, term: 4, expected: false },
  { name: 'an entry that a snapshot took the place of', index: 4, term: 1, expected: true },
] as const

for (const { name, index, term, expected } of cases) {
  test(`a log ${expected ? 'holds' : 'does not hold'} ${name}`, (t) => {
    t.is(holdsAnchor(entries, row({ index, term })), expected)
  })
}

test('a table keeps the newest anchor of each log, over restarts too', async (t) => {
  const directory = temporaryDirectory(t)
  const table = new AnchorTable(directory, ignore)
  const newest = row({ index: 20 })
  const other = row({ partition: 'old' })
  table.learn([newest, other])
  table.learn([row({ index: 15 }), row({ incarnation: 6, index: 99 })])

  await table.save(({ partition }) => partition !== 'old')

  const again = new AnchorTable(directory, ignore)
  t.deepEqual(again.get(newest.replica, 'orders'), newest)
  t.is(again.get(other.replica, 'old'), undefined)
})

test('pages hold every anchor once', (t) => {
  const table = new AnchorTable(temporaryDirectory(t), ignore)
  table.learn(['a', 'b', 'c'].map((partition) => row({ partition })))

  const first = table.page('', 2)
  const second = table.page(first.next ?? '', 2)

  const names = [...first.rows, ...second.rows].map(({ partition }) => partition)
  t.deepEqual(names, ['a', 'b', 'c'])
  t.is(second.next, null)
})

/** Lets a node with the rows `own` ask one with `others`. @returns what it then knows, and how many rows it has fetched. */
async function ask(
  t: ExecutionContext,
  { own, others }: Record<'own' | 'others', AnchorRow[]>,
  gates: string[],
): Promise<{ table: AnchorTable; fetchedCount: number }> {
  let fetchedCount = 0
  const nodeWith = (
    rows: AnchorRow[],
    call?: (address: string, request: ControlMap) => unknown,
  ) => {
    const dataDir = temporaryDirectory(t)
    mkdirSync(join(dataDir, 'orders'))
    writeFileSync(join(dataDir, 'orders', 'identity.json'), '')
    const anchorTable = new AnchorTable(dataDir, ignore)
    anchorTable.learn(rows)
    const config = { dataDir, options: { anchorWaitMs: 0 } }
    const members = { peers: [{ address: 'other' }], belonging: { gates } }
    const ports = { config, members, anchorTable, call } as unknown as AnchorExchangePorts
    return { table: anchorTable, exchange: new AnchorExchange(ports) }
  }
  const { anchors } = nodeWith(others).exchange.peerHandlers()
  const { table, exchange } = nodeWith(own, async (_address, request) => {
    const answer = await anchors!(request)
    fetchedCount += (answer['rows'] as unknown[]).length
    return answer
  })
  await exchange.ask()
  return { table, fetchedCount }
}

const thousands = Array.from({ length: 3_000 }, (_, number) =>
  row({ replica: asReplica(1 + (number % 3)), partition: `tenant-${Math.floor(number / 3)}` }),
)

for (const changedCount of [0, 4, 80, 3_000]) {
  test(`a starting node learns ${changedCount} newer anchors, and fetches little else`, async (t) => {
    const changes = [{ index: 11 }, { epoch: 2, index: 1 }, { incarnation: 8 }, { replica: 4 }]
    // 37 has no factor in common with 3,000, so the places differ.
    const news = Array.from({ length: changedCount }, (_, number) => ({
      ...thousands[(number * 37) % 3_000]!,
      ...changes[number % 4],
    })) as AnchorRow[]
    const rows = { own: thousands, others: [...thousands.toReversed(), ...news] }

    const whole = await ask(t, rows, [])
    const { table, fetchedCount } = await ask(t, rows, ['incremental-metadata'])

    t.true(whole.fetchedCount >= 3_000)
    t.deepEqual(table.page('', Infinity), whole.table.page('', Infinity))
    t.true(fetchedCount <= changedCount * 30, `it fetched ${fetchedCount} rows`)
  })
}

test('the digests follow what a table learns and forgets', async (t) => {
  const table = new AnchorTable(temporaryDirectory(t), ignore)
  table.learn([row()])
  const before = table.digests

  table.learn([row({ partition: 'old' })])
  t.not(table.digests, before)
  await table.save(({ partition }) => partition !== 'old')

  t.is(table.digests, before)
})

test('a corrupt file is reported by name, and ignored', async (t) => {
  const directory = temporaryDirectory(t)
  const file = anchorsFileOf(directory)
  const anchor = { incarnation: 1, epoch: 1, index: 4, term: 1 }
  const table = new AnchorTable(directory, ignore)
  table.learn([{ replica: asReplica(2), partition: 'a', ...anchor }])
  await table.save(() => true)
  writeFileSync(file, readFileSync(file, 'utf8').replace('"index":4', '"index":6'))
  const problems: Error[] = []

  const { rows } = new AnchorTable(directory, (error) => problems.push(error)).page('', 10)

  t.deepEqual(rows, [])
  t.regex(problems.join(), /anchors\.json is corrupt/)
})
