import { once } from 'node:events'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { Node } from '../../src/index.js'
import type { ThreadNode } from '../../src/index.js'
import { ended, startCommand } from '../cluster/command.js'
import type { Ended } from '../cluster/command.js'
import { optionalInCi } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

async function open(t: ExecutionContext, partition = 'default'): Promise<ThreadNode> {
  const node = await Node.open({
    cluster: 'shop',
    nodeId: 'n1',
    dataDir: temporaryDirectory(t),
    listen: '127.0.0.1:0',
    clientListen: '127.0.0.1:0',
    partitions: [partition],
    thread: new URL('fixtures/counter-machines.js', import.meta.url),
  })
  t.teardown(() => node.close())
  await node.ready()
  return node
}

async function tryCommand(node: ThreadNode, ...flags: string[]): Promise<Ended> {
  const { clientListen } = await node.status()
  return ended(
    startCommand(['lock', 'migrate', '--try', '-e', clientListen, ...flags, '--', 'echo', 'ran']),
  )
}

for (const partition of ['default', 'shop']) {
  const declare =
    partition === 'shop' ? test.serial : optionalInCi('three more processes', test.serial)
  declare(
    `clustor lock and withLock share a lock beside the machine ${partition}`,
    async (t: ExecutionContext) => {
      const node = await open(t, partition)

      t.like(await tryCommand(node), { code: 0, stdout: 'ran\n' })
      await node.withLock('migrate', async () => {
        t.like(await tryCommand(node), { code: 3, stdout: '' })
      })
      t.like(await tryCommand(node, '-p', 'clustor-locks'), { code: 0, stdout: 'ran\n' })
    },
  )
}

test.serial("the node's thread keeps a lock while the program blocks beyond its TTL", async (t) => {
  const node = await open(t)
  const ttlMs = 10_000
  const blockAndTry = (): Promise<Ended> => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ttlMs + 1_000)
    return tryCommand(node)
  }

  t.like(await node.withLock('migrate', blockAndTry, { ttlMs }), { code: 3 })
})

test.serial("the program learns of a lock that the node's thread has lost", async (t) => {
  const node = await open(t)
  const store = node.keyValue('clustor-locks')

  const lost = node.withLock('migrate', ({ signal, token }) =>
    Promise.all([once(signal, 'abort'), store.revokeLease(token)]),
  )

  await t.throwsAsync(lost, { code: 'ERR_LOCK_LOST' })
})
