import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../src/base/errors.js'
import { ClientProbes } from '../../src/node/observe/client-probes.js'

async function blamedAfter(code: string): Promise<string[]> {
  const cause = Object.assign(new Error(`connect ${code}`), { code })
  const error = new ClustorError('ERR_CONNECTION_LOST', 'connection failed', { cause })
  const probes = new ClientProbes({
    node: 'n1',
    targets: () => [{ node: 'n2', address: '127.0.0.1:1' }],
    peers: () => [],
    channel: () => ({ send: () => true }),
    probe: () => Promise.resolve(error),
  })
  for (let round = 0; round < 4; round++) {
    await probes.probeDue()
    await pause(6_000)
  }
  return probes.facts().map(({ node }) => node)
}

test('a node without descriptors does not blame the nodes that it cannot probe', async (t) => {
  t.deepEqual(await blamedAfter('EMFILE'), [])
  t.deepEqual(await blamedAfter('ECONNREFUSED'), ['n2'])
})
