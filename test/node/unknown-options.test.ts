import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { test } from '../sim/world/virtual-test.js'
import { Client } from '../../src/client.js'
import { KeyValueMachine, Node } from '../../src/index.js'
import { parseBytes } from '../../src/service.js'
import { until } from '../../src/testing/until.js'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'
import { counter } from '../machine/fixtures/counter.js'

class CountingMachine extends KeyValueMachine {
  static queryCount = 0

  override query(request: Uint8Array) {
    CountingMachine.queryCount += 1
    return super.query(request)
  }
}

async function start(t: ExecutionContext) {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.startAll({ machines: { store: () => new CountingMachine(), counter } })
  const client = await Client.connect({ endpoints: cluster.endpoints })
  t.teardown(() => client.close())
  return { cluster, client, store: client.keyValue('default') }
}

test('delete takes the options of put, and can be passed to map', async (t) => {
  const { store } = await start(t)
  const options = { ttlMs: 60_000, timeoutMs: 60_000 }
  for (const key of 'abc') await store.put(key, 'v', options)

  await store.delete('a', options)
  await Promise.all(['b', 'c'].map(store.delete.bind(store) as (key: string) => Promise<unknown>))

  t.is(await store.count(), 0)
})

test('an option is refused if the call deletes, or if ignoring it gives a wrong result', async (t) => {
  const { cluster, client, store } = await start(t)
  await store.put('kept', 'v')
  const lease = await store.lease({ ttlMs: 60_000 })
  const refused = (message: RegExp, call: Promise<unknown>) =>
    t.throwsAsync(call, { code: 'ERR_INVALID_ARGUMENT', message })
  const dryRun = { partition: 'default', dryRun: 'yes' }
  const keyed = { idempotencyKey: 'k' } as never

  await refused(/start; use from/, store.list({ start: 'a', end: 'b' } as never))
  await refused(/compareAndSet/, store.delete('kept', { version: 1 } as never))
  await refused(/compareAndSet/, store.delete('kept', { ifMatch: 'x' } as never))
  await refused(/use ttlMs/, store.put('a', 'v', { ttl: 1_000 } as never))
  await refused(/ttlMs/, store.put('a', 'v', 1_000 as never))
  await refused(/use lease/, store.put('a', 'v', { leaseId: lease.id } as never))
  await refused(/\{ lease \}/, store.put('a', 'v', lease))
  await refused(/deletePartition has no option dryRun/, client.cluster.deletePartition(dryRun))
  await refused(/idempotencyKey/, client.propose('default', 'x', keyed))
  await refused(/idempotencyKey/, cluster.partition('n1').propose('x', keyed))

  t.deepEqual(
    (await store.list()).rows.map(({ key }) => key),
    ['kept'],
  )
})

test('a released call warns once of any other unknown option, and works', async (t) => {
  const { cluster, client, store } = await start(t)
  const warnings: unknown[] = []
  const emitWarning = process.emitWarning.bind(process)
  process.emitWarning = (warning) => warnings.push(warning)
  t.teardown(() => (process.emitWarning = emitWarning))

  for (const value of ['a', 'b']) await store.put('key', value, { timeout: 5 } as never)
  const row = await store.get('key', { consistency: 'stale' } as never)
  await cluster.node('n1').replicate('counter', counter, { timeoutMs: Infinity })
  await client.cluster.members({ partition: 'default', timeout: '5s' } as never)
  await until(() => true, { timeout: 5 } as never)
  t.is(parseBytes('1KB', { binery: true } as never), 1_000)

  t.is(Buffer.from(row!.value).toString(), 'b')
  t.deepEqual(warnings, [
    'put has no option timeout (did you mean timeoutMs?); it is ignored',
    "get takes the consistency 'linearizable' or 'local', and ignores any other",
    'members has no option timeout (did you mean timeoutMs?); it is ignored',
    'until has no option timeout (did you mean timeoutMs?); it is ignored',
    'parseBytes has no option binery (did you mean binary?); it is ignored',
  ])
})

test('the queries for one acquisition of a lock do not grow with the contenders', async (t) => {
  const { store } = await start(t)
  const contenderCount = 40
  CountingMachine.queryCount = 0

  await Promise.all(
    Array.from({ length: contenderCount }, async () => (await store.lock('one')).release()),
  )

  t.true(CountingMachine.queryCount < 8 * contenderCount, `${CountingMachine.queryCount} queries`)
})

test('releasing a lost lock during an outage is no error', async (t) => {
  const { cluster, store } = await start(t)
  const lock = await store.lock('lost', { ttlMs: 4_000 })

  await cluster.stop('n1')
  await sleep(4_500)

  t.true(lock.signal.aborted)
  await t.notThrowsAsync(lock.release())
})

test('Node.open suggests the option that was probably meant', async (t) => {
  for (const [given, meant] of Object.entries({
    datadir: 'dataDir',
    machine: 'machines',
    tickms: 'tickMs',
  }))
    await t.throwsAsync(Node.open({ [given]: 1 } as never), {
      message: `unknown option ${given} in Node.open; did you mean ${meant}?`,
    })
})
