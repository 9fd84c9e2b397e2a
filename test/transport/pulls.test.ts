import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { ClustorError } from '../../src/base/errors.js'
import { asReplica } from '../../src/base/ids.js'
import { systemTimers } from '../../src/os/timers.js'
import { until } from '../../src/testing.js'
import { openPull } from '../../src/transport/peer/pull.js'
import type { PieceSource } from '../../src/transport/peer/pull-frames.js'
import type { ControlMap } from '../../src/transport/wire/control-codec.js'
import { join, startNode } from '../support/peer-network.js'

/** The second node serves the pulls. A piece is the pull's name and its own number; piece 13 is damaged. */
async function start(t: ExecutionContext) {
  const open = new Set<unknown>()
  const onPull = async ({ name, delayMs = 0 }: ControlMap): Promise<PieceSource> => {
    await pause(Number(delayMs))
    if (name === 'gone') throw new ClustorError('ERR_SNAPSHOT_UNAVAILABLE', 'it was removed')
    open.add(name)
    return {
      piece: (position) =>
        position === 13
          ? Promise.reject(new ClustorError('ERR_IO', 'cannot read'))
          : Promise.resolve(Buffer.from(`${String(name)} ${position}`.repeat(10_000))),
      close: () => open.delete(name),
    }
  }
  const [one, two] = [await startNode(1), await startNode(2, { onPull })]
  t.teardown(() =>
    Promise.all([one.transport.close(), two.transport.close()]).then(() => undefined),
  )
  join(one, two)
  await until(() => one.transport.callAddressOf(asReplica(2)) !== null)
  const pull = (request: ControlMap) => one.transport.pull(asReplica(2), request)
  return { one, two, open, pull }
}

const startOf = async (source: PieceSource, position: number): Promise<string> =>
  Buffer.from(await source.piece(position)).toString('utf8', 0, 3)

const socketCount = (): number =>
  process.getActiveResourcesInfo().filter((kind) => kind === 'TCPSocketWrap').length

test.serial('pulls share one connection, and each ends alone', async (t) => {
  const { two, open, pull } = await start(t)
  await until(() => two.transport.callAddressOf(asReplica(1)) !== null)
  const before = socketCount()

  const [a, b, c] = await Promise.all([
    pull({ name: 'a' }),
    pull({ name: 'b' }),
    pull({ name: 'c' }),
  ])
  await t.throwsAsync(pull({ name: 'gone' }), { code: 'ERR_SNAPSHOT_UNAVAILABLE' })
  await t.throwsAsync(a.piece(13), { code: 'ERR_IO' })
  await t.throwsAsync(a.piece(1), { code: 'ERR_IO' })
  b.close()
  const d = await pull({ name: 'd' })

  t.deepEqual(await Promise.all([startOf(c, 2), startOf(d, 2), startOf(c, 1)]), [
    'c 2',
    'd 2',
    'c 1',
  ])
  t.deepEqual([...open], ['c', 'd'])
  t.is(socketCount(), before + 2)
  t.deepEqual(two.problems, [])
})

test.serial('the sender lets go of the data when the connection ends', async (t) => {
  const { one, open, pull } = await start(t)
  const source = await pull({ name: 'a' })
  const late = t.throwsAsync(pull({ name: 'late', delayMs: 50 }), { code: 'ERR_CLOSED' })
  await startOf(source, 1)

  await one.transport.close()

  await Promise.all([late, pause(100)])
  await t.notThrowsAsync(until(() => open.size === 0))
})

test.serial('an older node pulls over a connection of its own', async (t) => {
  const { two, open } = await start(t)
  const options = { cluster: 'c1', timers: systemTimers, timeoutMs: 30_000 }
  const pull = (name: string) => openPull(two.transport.address, { name }, options)

  const source = await pull('a')

  t.is(await startOf(source, 7), 'a 7')
  await t.throwsAsync(pull('gone'), { code: 'ERR_SNAPSHOT_UNAVAILABLE' })
  source.close()
  await until(() => open.size === 0)
})
