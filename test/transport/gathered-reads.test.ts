import { PassThrough } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'

import test from 'ava'

import { FramedSocket } from '../../src/transport/wire/framed-socket.js'
import { systemTimers } from '../../src/os/timers.js'

/** A socket that records how many bodies each read delivers. */
function recorded(raw = new PassThrough()) {
  const reads: number[] = []
  let count = 0
  new FramedSocket(raw, systemTimers, {
    onBody: () => (count += 1),
    onRead: () => {
      reads.push(count)
      count = 0
    },
    onClose: () => undefined,
  })
  return { raw, reads }
}

/** Frames of 1 KiB each. */
function frames(count: number): Buffer {
  const bytes = Buffer.alloc(count * 1024, 0x7f)
  for (let at = 0; at < bytes.length; at += 1024) bytes.writeUInt32LE(1020, at)
  return bytes
}

test('a full read is delivered with the read that follows it, up to a limit', (t) => {
  const { raw, reads } = recorded()
  for (const count of [1, 64, 3, 64, 64, 64, 64]) raw.emit('data', frames(count))
  t.deepEqual(reads, [1, 67, 256])
})

test('a full read that nothing follows is delivered in the same turn', async (t) => {
  const { raw, reads } = recorded()
  raw.emit('data', frames(64))
  await nextTurn()
  t.deepEqual(reads, [64])
})

for (const event of ['end', 'error']) {
  test(`a full read is delivered before the socket's ${event}`, (t) => {
    const { raw, reads } = recorded()
    raw.emit('data', frames(64))
    raw.emit(event, new Error('reset'))
    t.deepEqual(reads, [64])
  })
}

test('under TLS a full record is delivered with those that follow it, up to the same limit', (t) => {
  const { raw, reads } = recorded(Object.assign(new PassThrough(), { encrypted: true }))
  for (const count of [16, 3, ...Array<number>(16).fill(16)]) raw.emit('data', frames(count))
  t.deepEqual(reads, [19, 256])
})
