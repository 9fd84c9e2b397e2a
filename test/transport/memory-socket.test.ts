import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'

import { MemorySocket } from '../../src/transport/memory-socket.js'

test('bytes arrive in order, and the writer may reuse its buffer', async (t) => {
  const [one, two] = MemorySocket.pair()
  const reused = Buffer.alloc(100_000)

  one.cork()
  for (const bytes of [Buffer.from('a'), Buffer.alloc(0), Buffer.alloc(70_000, 'b')])
    one.write(bytes)
  one.uncork()
  one.write(reused.fill('c'))
  one.end(reused.fill('d'))

  const text = Buffer.concat(await two.toArray()).toString()
  t.true(text === `a${'b'.repeat(70_000)}${'c'.repeat(100_000)}${'d'.repeat(100_000)}`)
})

test('a writer waits for a paused reader', async (t) => {
  const [one, two] = MemorySocket.pair()
  let receivedBytes = 0
  two.on('data', ({ length }: Buffer) => (receivedBytes += length)).pause()

  for (let count = 0; count < 20; count++) {
    one.write(Buffer.alloc(100_000))
    await nextTurn()
  }

  t.true(one.writableLength > 1_500_000)
  two.resume()
  one.end()
  await once(two, 'end')
  t.is(receivedBytes, 2_000_000)
})

test('both ends close when one is destroyed', async (t) => {
  const [one, two] = MemorySocket.pair()

  one.destroy()

  await t.notThrowsAsync(Promise.all([once(one, 'close'), once(two, 'close')]))
})
