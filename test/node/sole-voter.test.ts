import { test } from '../sim/world/virtual-test.js'

import { KeyValueMachine, Node } from '../../src/index.js'

test('a single node that starts again answers from _control right after ready()', async (t) => {
  const open = async (): Promise<Node> => {
    const node = await Node.open({
      cluster: 'test',
      nodeId: 'n1',
      dataDir: '/machines/lone/data',
      listen: '127.0.0.1:0',
      clientListen: 'none',
      startSmall: true,
      machines: { store: () => new KeyValueMachine() },
    })
    t.teardown(() => node.close())
    await node.ready()
    return node
  }
  await (await open()).close()

  const node = await open()

  await t.throwsAsync(node.cluster.transferLeadership({ partition: 'missing', to: 'n1' }), {
    code: 'ERR_INVALID_ARGUMENT',
    message: /there is no partition missing/,
  })
})
