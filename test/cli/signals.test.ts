import { test } from '../sim/world/virtual-test.js'
import { EventEmitter } from 'node:events'
import { PassThrough } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'

import { CommandContext } from '../../src/cli/context.js'

test('a signal that npm repeats at once counts as one, and a later one exits', async (t) => {
  const exitCodes: number[] = []
  const fakeProcess = Object.assign(new EventEmitter(), {
    env: {},
    stdout: new PassThrough(),
    stderr: new PassThrough(),
    exit: (code: number) => exitCodes.push(code),
  })
  const context = CommandContext.of(fakeProcess as unknown as NodeJS.Process)

  fakeProcess.emit('SIGINT')
  await pause(20)
  fakeProcess.emit('SIGINT')

  t.true(context.signal.aborted)
  t.deepEqual(exitCodes, [])
  await pause(1_000)
  fakeProcess.emit('SIGINT')
  t.deepEqual(exitCodes, [130])
})
