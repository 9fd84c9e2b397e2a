import { PassThrough } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'

import { frameTypes } from '../../src/transport/wire/frame-types.js'
import { FramedSocket } from '../../src/transport/wire/framed-socket.js'
import { ManualTimers } from '../support/manual-timers.js'

const frame = Buffer.of(1, 0, 0, 0, frameTypes.status)

test('a socket that is paused again by a held frame reads nothing until the held frames are used up', async (t) => {
  const wire = new PassThrough()
  const socket = new FramedSocket(wire, new ManualTimers(), {
    onBody: () => socket.pauseReading(),
    onClose: () => undefined,
  })
  wire.write(Buffer.concat([frame, frame]))
  await nextTurn()
  wire.write(frame)

  socket.resumeReading()
  await nextTurn()
  t.is(socket.receivedBytes, 2 * frame.length)

  socket.resumeReading()
  await nextTurn()
  t.is(socket.receivedBytes, 3 * frame.length)
})
