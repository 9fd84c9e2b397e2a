/** docs/reference/data-directory.md: the files that list every partition. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asReplica } from '../../src/base/ids.js'
import { firstPartition } from '../../src/control-plane/apply-partition.js'
import { emptyControlState } from '../../src/control-plane/control-state.js'
import type { ControlPartition } from '../../src/control-plane/control-state.js'
import { loadsOf, moveIndex, partitionIn } from '../../src/control-plane/partition-index.js'
import { Volume } from '../../src/node/common/volume.js'
import { AnchorTable } from '../../src/node/members/anchors.js'
import { newRecord, readAnyNodeFile, repairNodeFile } from '../../src/node/members/node-file.js'
import { NodeFileWriter } from '../../src/node/members/node-file-writer.js'
import { listAside, listCopiesIn, setAside } from '../../src/node/replicas/copies.js'
import { diskFiles } from '../../src/snapshot/files.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const replica = asReplica(1)
const rowOf = (name: string, created: number): ControlPartition =>
  firstPartition({ name, machine: 'key-value', created, founders: [replica] })

/** A directory whose node has 100 partitions. */
async function start(t: ExecutionContext, gates = ['incremental-metadata']) {
  const directory = temporaryDirectory(t)
  const [writer, identity] = [new NodeFileWriter(new Volume(directory)), newRecord('test', 'n1')]
  const rows = new Map<string, ControlPartition>()
  const set = (name: string, created: number | null): void => {
    if (created === null) rows.delete(name)
    else rows.set(name, rowOf(name, created))
    writer.noteChange(name)
  }
  const writeAndCompare = async (): Promise<void> => {
    const partitions = [...rows.values()]
    const held = Object.fromEntries(partitions.map(({ name, created }) => [name, created]))
    const logs = Object.fromEntries(partitions.map(({ name, created }) => [name, { created }]))
    const belonging = { replica, founders: [], members: [], version: 1, partitions, gates }
    await writer.write({ ...identity, belonging, held, logs })
    const found = readAnyNodeFile(directory)!
    const lines = (list: readonly ControlPartition[]): string =>
      list
        .map(({ name, created }) => `${name} ${created}`)
        .sort()
        .join()
    t.is(lines(found.belonging!.partitions), lines(partitions))
    t.true(isDeepStrictEqual([found.held, found.logs], [held, logs]))
  }
  for (let number = 0; number < 100; number++) set(`p${number}`, 2)
  await writeAndCompare()
  const text = (): string => readFileSync(join(directory, 'node.json'), 'utf8')
  return { directory, bases: join(directory, 'node.json.d'), set, writeAndCompare, text }
}

test('node.json holds only what differs from its base, through creations and deletions', async (t) => {
  const { bases, set, writeAndCompare, text } = await start(t)

  for (let round = 0; round < 12; round++) {
    set(`new${round}`, 3)
    set(`p${round}`, null)
    set(`p${50 + round}`, 4)
    set('constructor', round % 2 === 0 ? round : null)
    await writeAndCompare()
    t.false(text().includes('"p99"'))
    t.is(readdirSync(bases).length, 2)
  }
  for (let number = 0; number < 99; number++) set(`p${number}`, null)
  await writeAndCompare()

  t.deepEqual(readdirSync(bases), [])
})

test('while the gate is closed, node.json holds everything', async (t) => {
  const { bases, text } = await start(t, ['placement'])

  t.regex(text(), /^\{"format":2,/)
  t.false(existsSync(bases))
})

test('a write that fails after its new base leaves the earlier record, and can be repeated', async (t) => {
  const { directory, set, writeAndCompare } = await start(t)
  const obstacle = join(directory, 'node.json.next')
  for (let number = 0; number < 30; number++) set(`p${number}`, 3)
  mkdirSync(obstacle)

  await t.throwsAsync(writeAndCompare())

  t.is(readAnyNodeFile(directory)?.held['p0'], 2)
  rmSync(obstacle, { recursive: true })
  await writeAndCompare()
})

test.serial('node.json is readable after a crash just behind its move', async (t) => {
  const { directory } = await start(t)
  const working = { ...diskFiles }
  t.teardown(() => void Object.assign(diskFiles, working))
  diskFiles.move = async (from, to) => {
    await working.move(from, to)
    if (from.endsWith('node.json')) throw new Error('crash')
  }

  await t.throwsAsync(setAside(directory), { message: 'crash' })

  const [aside] = await listAside(directory)
  t.is(readAnyNodeFile(aside!)?.held['p0'], 2)
})

test('a damaged base is restored from its copy, moves with node.json, and is missed', async (t) => {
  const { directory, bases } = await start(t)
  const problems: string[] = []
  writeFileSync(
    join(
      bases,
      readdirSync(bases).find((name) => !name.includes('copy'))!,
    ),
    '{',
  )

  await repairNodeFile(directory, ({ code }) => problems.push(code))
  const aside = await setAside(directory)

  t.deepEqual(problems, ['ERR_LOG_CORRUPT'])
  t.is(readAnyNodeFile(aside)?.held['p0'], 2)
  t.deepEqual(await listCopiesIn(aside), [])
  rmSync(join(aside, 'node.json.d'), { recursive: true })
  t.throws(() => readAnyNodeFile(aside), { code: 'ERR_LOG_CORRUPT', message: /its base/ })
})

test('recent anchors are written apart from the others, and survive restarts', async (t) => {
  const directory = temporaryDirectory(t)
  const open = (): AnchorTable => new AnchorTable(directory, ({ message }) => t.fail(message))
  const save = async (length: number, index: number): Promise<boolean> => {
    const [table, anchor] = [open(), { replica, incarnation: 1, epoch: 1, index, term: 1 }]
    table.learn(Array.from({ length }, (_, at) => ({ ...anchor, partition: `p${at}` })))
    await table.save(() => true, true)
    return existsSync(join(directory, 'anchors.json.recent'))
  }

  t.deepEqual([await save(600, 1), await save(2, 2), await save(1, 3)], [false, true, true])
  t.deepEqual(
    ['p0', 'p1', 'p2'].map((name) => open().found(replica, name)?.index),
    [3, 2, 1],
  )
  t.false(await save(500, 4))
  const first = open().page('', 300)
  const second = open().page(first.next!, 300)
  t.is(new Set([...first.rows, ...second.rows].map(({ partition }) => partition)).size, 600)
  t.is(second.next, null)
})

test('an index that has moved to another list of partitions equals a new one', (t) => {
  const on = (name: string, ...members: string[]) => ({ ...rowOf(name, 2), members })
  const [a, b, c] = [on('a', 'n1'), on('b', 'n1', 'n2'), on('c', 'n2')]
  const lists = [[], [a, b], [a, b, c], [a, c], [c, b, a], [a, on('b', 'n2'), c]]
  const lookUp = (partitions: ControlPartition[]): unknown[] => [
    ...['a', 'b', 'c'].map((name) => partitionIn({ partitions }, name)),
    ...['n1', 'n2'].map((node) => loadsOf({ ...emptyControlState, partitions }).get(node) ?? 0),
  ]

  for (const before of lists) {
    for (const after of lists.map((list) => [...list])) {
      const earlier = lookUp(before)
      moveIndex(before, after)
      t.deepEqual([lookUp(before), lookUp(after)], [earlier, lookUp([...after])])
    }
  }
})
