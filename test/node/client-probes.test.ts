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

test('a node probes all others while one of them has no descriptors', async (t) => {
  const others = ['n2', 'n3', 'n4', 'n5']
  let hear!: (from: string, payload: Buffer) => void
  let reported: string[] = []
  const probes = new ClientProbes({
    node: 'n1',
    targets: () => others.map((node) => ({ node, address: node })),
    peers: () => others,
    channel: (_, listener) => {
      hear = (from, payload) => listener.receive(from, payload)
      return {
        send: (_to, payload) => {
          reported = Object.keys(JSON.parse(Buffer.from(payload).toString()) as object)
          return true
        },
      }
    },
    probe: () => Promise.resolve(null),
  })
  const reportedAfter = async (results: object): Promise<string[]> => {
    hear('n2', Buffer.from(JSON.stringify(results)))
    await probes.probeDue()
    return reported
  }

  t.deepEqual(await reportedAfter({ n2: 'exhausted' }), others)
  t.deepEqual(await reportedAfter({ n3: 'answers' }), ['n2', 'n3'])
})
