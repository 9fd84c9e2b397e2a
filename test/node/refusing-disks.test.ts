/** A file system that is read-only for a while, and a quota that is used up. */
import { test } from '../sim/world/virtual-test.js'

import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { defineMachine, Node } from '../../src/index.js'
import { DurableLog } from '../../src/log.js'
import { until } from '../../src/testing.js'
import type { Disk } from '../sim/world/runtime/disk.js'
import { systemError } from '../sim/world/runtime/system-error.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const dataDir = '/machines/lone/data'
const mebibyte = 2 ** 20
const sizes = { segmentBytes: mebibyte, ledgerBytesMax: mebibyte / 4 }

const counter = defineMachine({
  initial: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
  queries: { count: (state) => state.count },
})

const diskOfNode = (): Disk => currentWorld()!.locate(dataDir).disk

/** Node.js has no name for EDQUOT. */
function quotaError(syscall: string, path: string): Error {
  const code = `Unknown system error -${constants.errno.EDQUOT}`
  return Object.assign(systemError('EDQUOT', syscall, path), { code, message: code })
}

/** Every change fails, until the returned function is called. */
function refuseChanges(errorOf: (syscall: string, path: string) => Error): () => void {
  const disk = diskOfNode()
  disk.beginChange = (syscall, path) => {
    throw errorOf(syscall, path)
  }
  return () => Reflect.deleteProperty(disk, 'beginChange')
}

/** Leaves so many bytes, and then fails with EDQUOT where a full disk gives ENOSPC. */
function setQuota(leftBytes: number): void {
  const disk = diskOfNode()
  const hasRoomToGrow = disk.hasRoomToGrow.bind(disk)
  disk.fill(leftBytes)
  disk.hasRoomToGrow = (fromBytes, toBytes) => {
    if (hasRoomToGrow(fromBytes, toBytes)) return true
    throw quotaError('write', dataDir)
  }
}

async function openNode(t: ExecutionContext) {
  const problems: string[] = []
  const node = await Node.open({
    ...{ cluster: 'test', nodeId: 'n1', dataDir, listen: '127.0.0.1:0', clientListen: 'none' },
    ...sizes,
    machines: { counter },
    onProblem: ({ code }) => problems.push(code),
  })
  t.teardown(() => node.close())
  return { node, problems, handle: await node.replicate('counter', counter) }
}

test('a replica returns after its file system was read-only', async (t) => {
  const { handle, problems } = await openNode(t)
  await handle.commands.add()

  const heal = refuseChanges((syscall, path) => systemError('EROFS', syscall, path))
  const refused = handle.commands.add().catch(() => null)
  await sleep(7_000)
  heal()
  await refused

  t.true(problems.includes('ERR_READ_ONLY_FILESYSTEM'), problems.join())
  t.true((await until(() => handle.commands.add())) >= 2)
})

test('a replica returns after a used-up quota has kept it from reopening', async (t) => {
  const { handle, problems } = await openNode(t)
  await handle.commands.add()

  // An I/O error stops the replica, and the quota then refuses its recovery.
  const errors = [systemError('EIO', 'write', dataDir)]
  const heal = refuseChanges((syscall, path) => errors.pop() ?? quotaError(syscall, path))
  const refused = handle.commands.add().catch(() => null)
  await sleep(7_000)
  heal()
  await refused

  t.true(problems.includes('ERR_QUOTA_EXCEEDED'), problems.join())
  t.true((await until(() => handle.commands.add())) >= 2)
})

test('a node without a reserve starts and reads with a used-up quota', async (t) => {
  const first = await openNode(t)
  await first.handle.commands.add()
  await first.node.close()
  rmSync(`${dataDir}/.reserve`, { force: true })
  setQuota(0)

  const { handle } = await openNode(t)

  t.is(await handle.queries.count(), 1)
})

test('a log whose values have used up its headroom is compacted with a used-up quota', async (t) => {
  const { log } = await DurableLog.open({ directory: dataDir, ...sizes })
  t.teardown(() => log.close())
  const setValue = () => log.write({ values: { offset: randomBytes(8_000) } })
  const append = () => log.append(randomBytes(100_000))
  await setValue()
  setQuota(4 * mebibyte)
  for (const write of [append, setValue]) {
    const repeat = async (): Promise<never> => {
      for (;;) await write()
    }
    await t.throwsAsync(repeat, { code: 'ERR_QUOTA_EXCEEDED' })
  }

  await log.truncatePrefix({ before: log.nextIndex - 1 })

  await t.notThrowsAsync(append)
})
