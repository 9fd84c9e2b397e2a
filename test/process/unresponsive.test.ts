/** Running, unresponsive and stopped are told apart by real locks and sockets. */
import test from 'ava'

import { Drill } from '../cluster/drill.js'

test('a suspended node is running but does not answer, and a killed one did not shut down cleanly', async (t) => {
  const drill = await Drill.create(t)
  await drill.start()
  await drill.write('before')

  drill.signal('n2', 'SIGSTOP')
  const unresponsive = /^n2 is running but does not answer/
  await Promise.all(
    ['n1', 'n2'].map((on) => drill.firstReason(on, 'node-unresponsive', unresponsive)),
  )
  await drill.kill('n2', 'SIGKILL')

  const { help } = await drill.firstReason('n2', 'node-stopped', /did not shut down cleanly/)
  t.regex(help, /`clustor start --config /)
})
