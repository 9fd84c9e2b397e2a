/** A killed process leaves its files as they are at that instant. So a copy of the directory before each step that writes shows what
 *  a kill there would leave, without a process for each. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import path from 'node:path'
import { Readable } from 'node:stream'

import test from 'ava'

import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { asIndex } from '../../src/base/ids.js'
import { syncState } from '../../src/index.js'
import { checkedCode } from '../../src/machine/definition.js'
import { encodeQuery } from '../../src/machine/entries/entries.js'
import { decodeReply } from '../../src/machine/codec/replies.js'
import { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { connect } from './fixtures/driver.js'
import { defineShop, shop } from './fixtures/shop.js'

const at = (index: number) => ({ index: asIndex(index), signal: new AbortController().signal })

/** Calls `step` before each statement that ends a transaction, and each removal or renaming of a file. */
function watchWrites(step: () => void) {
  const before =
    <Given extends unknown[], Result>(run: (...given: Given) => Result) =>
    (...given: Given): Result => {
      step()
      return run(...given)
    }
  const { rmSync, renameSync } = fs
  Object.assign(fs, { rmSync: before(rmSync), renameSync: before(renameSync) })
  syncBuiltinESMExports()
  const watched = (file: string): SqliteConnection => {
    const connection = connect(file)
    const prepare = connection.prepare.bind(connection)
    connection.exec = before(connection.exec.bind(connection))
    connection.close = before(connection.close.bind(connection))
    connection.prepare = (sql) => {
      const statement = prepare(sql)
      if (sql === 'COMMIT') statement.run = before(statement.run.bind(statement))
      return statement
    }
    return connection
  }
  const stop = (): void => {
    Object.assign(fs, { rmSync, renameSync })
    syncBuiltinESMExports()
  }
  return { watched, [Symbol.dispose]: stop }
}

const title =
  'a kill while creating, applying, syncing, copying or restoring leaves a state of one index'
test(title, async (t) => {
  const root = fs.mkdtempSync(path.join(diskTmpdir(), 'clustor-sqlite-'))
  t.teardown(() => fs.rmSync(root, { recursive: true, force: true }))
  const newDirectory = (): string => fs.mkdtempSync(path.join(root, 'replica-'))
  const items = ['a', 'b', 'c', 'd']
  const source = loneReplica(shop, newDirectory())
  for (const item of items) await source.commands.order(item)
  const chunks: unknown = await Readable.from(source.machine.snapshot(at(5))).toArray()
  source.machine.close()
  const directory = newDirectory()
  const images: string[] = []
  {
    using writes = watchWrites(() => {
      images.push(newDirectory())
      fs.cpSync(directory, images.at(-1)!, { recursive: true })
    })
    const machine = defineShop(writes.watched)({ partition: 'p', directory })
    for (const entry of source.log.slice(0, 3)) await machine.apply([entry])
    await machine[syncState]!(at(3))
    await Readable.from(machine.snapshot!(at(3))).toArray()
    await machine.restore!(Readable.from(chunks as Uint8Array[]), at(5))
    machine.close!()
  }

  const found = new Set<number>()
  for (const image of images) {
    const machine = new TypedMachine(checkedCode(shop), { partition: 'p', directory: image })
    const index = machine.durableIndex!()
    found.add(index)
    if (index < 5) machine.apply(source.log.slice(index))
    t.deepEqual(decodeReply(await machine.query(encodeQuery('items', undefined)), 'items'), items)
    t.deepEqual(
      { ...machine.metadata.contents, standing: null },
      { ...source.machine.metadata.contents, standing: null },
    )
    machine.close()
  }
  t.deepEqual([...found], [0, 1, 2, 3, 5])
})
