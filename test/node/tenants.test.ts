import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from '../sim/world/virtual-test.js'
import { ByteRanges } from '../../src/base/byte-ranges.js'
import { Client } from '../../src/client.js'
import type { ClustorError } from '../../src/client.js'
import { KeyValueMachine, Node } from '../../src/index.js'
import { restrictTo } from '../../src/transport/server/restricted-service.js'
import type {
  ClientService,
  PartitionService,
  Proposer,
} from '../../src/transport/wire/client-service.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('a tenant has its rate, and the others do not notice', async (t) => {
  const node = await Node.open({
    cluster: 'shared',
    nodeId: 'n1',
    dataDir: temporaryDirectory(t),
    listen: '127.0.0.1:0',
    clientListen: '127.0.0.1:0',
    tenants: { trial: { perSecondMax: 2 } },
  })
  t.teardown(() => node.close())
  await node.openPartition('default', { stateMachine: () => new KeyValueMachine() })
  const client = await Client.connect({ endpoints: [node.status().clientListen] })
  t.teardown(() => client.close())
  const store = client.keyValue('default')
  const put = async (key: string, tenant?: string): Promise<string> => {
    try {
      await store.put(key, 'x', { tenant, exactlyOnce: false })
      return 'done'
    } catch (error) {
      const { code, fields } = error as ClustorError
      return `${code} ${String(fields['reason'])} ${String(fields['tenant'])}`
    }
  }
  await store.put('first', 'x')

  const trial = await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map((key) => put(key, 'trial')))
  const others = await Promise.all(['g', 'h', 'i', 'j'].map((key) => put(key)))

  t.deepEqual(trial.slice(0, 3), ['done', 'done', 'done'])
  t.is(trial[5], 'ERR_BUSY TenantQuota trial')
  t.deepEqual([...new Set(others)], ['done'])
  // One that waits comes through.
  await store.put('k', 'x', { tenant: 'trial' })
  await t.throwsAsync(() => store.put('l', 'x', { tenant: 'a/b' }), {
    code: 'ERR_INVALID_ARGUMENT',
  })

  // What was noted of a partition's writes goes with it.
  const isTold = async (): Promise<boolean> =>
    JSON.stringify(await node.why.reasons()).includes('trial')
  t.true(await isTold())
  await node.closePartition('default')
  await nextTurn()
  t.false(await isTold())
})

test('whose proposals they are says the certificate, if it is for a tenant', (t) => {
  const seen: (string | null)[] = []
  const partition = {
    machine: null,
    propose: (_payload: unknown, _stamp: unknown, _reply: unknown, { tenant }: Proposer) =>
      seen.push(tenant),
  }
  const service = { partition: () => partition } as unknown as ClientService
  const propose = (name: string): void => {
    const caller = { name, role: 'client', node: null, validUntilMs: Infinity } as const
    restrictTo(caller, service)
      .partition('default')
      ?.propose(ByteRanges.of(new Uint8Array(0)), null, {} as never, {
        owner: null,
        tenant: 'said',
      })
  }

  propose('spiffe://shop/client/till/tenant/acme')
  propose('spiffe://shop/client/till')

  t.deepEqual(seen, ['acme', 'said'])
})

test('only a node may send the pages of a database, whatever the role of another caller', async (t) => {
  const partition: Partial<PartitionService> = {
    operate: (_operation, checkRole) => Promise.resolve().then(() => checkRole!('member')),
  }
  const service = { partition: () => partition } as unknown as ClientService
  const send = (name: string) =>
    restrictTo({ name, role: 'admin' }, service)
      .partition('default')!
      .operate({ operation: 'statements', step: 'send-pages' })

  await t.notThrowsAsync(send('spiffe://shop/node/n2'))
  await t.throwsAsync(send('spiffe://shop/admin/ann'), { code: 'ERR_FORBIDDEN' })
})
