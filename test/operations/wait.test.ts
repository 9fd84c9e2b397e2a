import { test } from '../sim/world/virtual-test.js'
import { renameSync, rmSync } from 'node:fs'

import { Node } from '../../src/index.js'
import { clustor } from '../cluster/command.js'
import { machines } from '../cluster/loopback-cluster.js'

const wait = (dataDir: string) =>
  clustor(['wait', '--timeout=5s'], { environment: { CLUSTOR_DATA_DIR: dataDir } })

async function openAtDefaultPort(cluster: string): Promise<Node> {
  const addresses = { listen: '127.0.0.1:26021', clientListen: '127.0.0.1:26031' }
  const node = await Node.open({
    cluster,
    nodeId: 'n1',
    dataDir: `/${cluster}`,
    ...addresses,
    machines,
  })
  await node.ready()
  return node
}

test('another cluster at the default port does not end the wait for a named node', async (t) => {
  await (await openAtDefaultPort('shop')).close()
  const other = await openAtDefaultPort('other')
  t.teardown(() => other.close())

  const { code, stderr } = await wait('/shop')

  t.is(code, 3)
  t.regex(stderr, /no node runs with the data directory \/shop/)
  // As after a restore.
  renameSync('/shop/node.json', '/shop/restored.json')
  t.like(await wait('/shop'), { code: 3 })
})

test('a named node without its local socket is found at the default port', async (t) => {
  const node = await openAtDefaultPort('shop')
  t.teardown(() => node.close())
  rmSync('/shop/admin.sock')

  t.like(await wait('/shop'), { code: 0, stdout: 'ready\n' })
})
