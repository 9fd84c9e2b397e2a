import test from 'ava'

import { KeyValueMachine } from '../../src/key-value/machine.js'
import { Node } from '../../src/node/node.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('the feeds show what a program keeps in the control plane, and a caller can wait for a change', async (t) => {
  await using node = await Node.open({
    cluster: 'test',
    nodeId: 'n1',
    dataDir: temporaryDirectory(t),
    members: { n1: { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' } },
    machines: { 'key-value': () => new KeyValueMachine() },
    admin: { listen: '127.0.0.1:0' },
  })
  await node.ready()
  const get = (path: string, headers = {}) =>
    fetch(`http://${node.admin?.addresses[0] ?? ''}${path}`, { headers })
  const read = async (path: string): Promise<unknown> => (await get(path)).json()

  t.like(await read('/routing'), [{ partition_id: 'default', routing_epoch: 1, members: ['n1'] }])
  t.regex(await (await get('/features')).text(), /"gate":"feeds","gate_state":"Enabled"/)
  const none = await get('/activation')
  const known = { 'if-none-match': none.headers.get('etag') }
  t.is(none.status, 204)
  t.is((await get('/activation', known)).status, 304)
  t.is((await get('/activation?wait=soon')).status, 400)

  const waiting = get('/activation?wait', known)
  const limits = { threshold: 1, deadlineMs: Date.now() + 600_000, windowMs: 0 }
  await node.control.raiseBarrier({ id: 'b', bundle: 'v2', partitions: ['default'], ...limits })
  t.like(await (await waiting).json(), {
    state: 'Pending',
    missing_partitions: ['default'],
    readiness_digest: '0x0',
  })

  const progress = { state: 'Ready', checkpointIndex: 7, readyRatio: 1 } as const
  await node.control.warmup({ partition: 'default', bundle: 'v2', ...progress })
  t.like(await read('/warmup'), [{ node_id: 'n1', shadow_apply_checkpoint_index: 7 }])
  t.like(await read('/activation'), { barrier_id: 'b', state: 'Ready' })
})
