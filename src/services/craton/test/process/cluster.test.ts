import { randomInt } from 'node:crypto'
import { readFile, readdir } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { until } from 'clustor/testing'
import { CratonClient, CratonError, verifyReceipt } from '../../index.js'
import { verifyLog } from '../../store/verify.js'
import { Cluster, nodeIds, quickElections } from './cluster.js'
import { Bench } from './harness.js'

const loadMs = 8000

/** Goes on through refusals that say that nothing was done, or that may be repeated. */
async function persist<Value>(work: () => Promise<Value>): Promise<Value> {
  for (;;) {
    try {
      return await work()
    } catch (error) {
      if (!(error instanceof CratonError) || error.code !== 'unavailable') throw error
      await setTimeout(50)
    }
  }
}

test('nodes are killed under load: every receipt holds, all logs are equal, every effect happens once', async (t) => {
  const bench = await Bench.create(t)
  const cluster = await Cluster.start(bench, 3, quickElections)
  const client = new CratonClient({ endpoints: cluster.endpoints, timeoutMs: 5000 })
  t.teardown(() => {
    client.close()
  })
  const key = (await (await persist(() => client.request('GET', '/v1/log/key'))).text()).trim()

  let isLoading = true
  const receipts: string[] = []
  const progress = { answered: 0 }
  const writers = Array.from({ length: 4 }, async (_, writer) => {
    for (let count = 0; isLoading; count += 1) {
      const event = {
        subject: `orders-${writer}`,
        type: 'Ordered',
        id: `${writer}-${count}`,
        data: { count },
      }
      const { receipt = '' } = await persist(() => client.append({ events: [event] }))
      receipts.push(receipt)
      // The consumer answers one order at a time, and must catch up in the end.
      if (receipts.length > progress.answered + 100) await setTimeout(1000)
    }
  })
  const consumer = consume(client, progress, () => isLoading)

  const endMs = Date.now() + loadMs
  for (let kills = 0; kills < 4 || Date.now() < endMs; kills += 1) {
    const id = (kills % 2 === 0 ? (await cluster.status()).leader : 0) || randomInt(1, 4)
    const pauseMs = randomInt(200, 1500)
    t.log(`node ${id} is killed after ${pauseMs} ms`)
    await setTimeout(pauseMs)
    await cluster.killNode(id, 'SIGKILL')
    await setTimeout(500)
    await cluster.startNode(id)
  }
  await until(() => receipts.length > 20)
  isLoading = false
  await Promise.all([...writers, consumer])

  const events = await persist(() => client.read({ limit: 10_000 }))
  const ordered = events.filter(({ type }) => type === 'Ordered').map(({ id }) => id)
  const shipped = events
    .filter(({ type }) => type === 'Shipped')
    .map(({ data }) => (data as { order: string }).order)
  t.is(new Set(ordered).size, ordered.length)
  t.deepEqual(shipped.toSorted(), ordered.toSorted())

  for (const id of nodeIds) await persist(() => cluster.client(t, id).read())
  await Promise.all(nodeIds.map((id) => cluster.killNode(id, 'SIGTERM')))
  const [first, ...others] = await Promise.all(
    nodeIds.map((id) => readLog(cluster.directoryOf(id))),
  )
  for (const other of others) t.deepEqual(other, first)
  // A receipt verifies by itself, also when its record was lost, so the log is asked for each.
  const lines = new Set(Object.values(first ?? {}).flatMap((segment) => segment.split('\n')))
  for (const proven of receipts.map((receipt) => verifyReceipt(receipt, key)))
    t.true(typeof proven !== 'string' && lines.has(proven.leaf))
  t.true(verifyLog(cluster.directoryOf(1)).ok)
})

/** Answers each order with an event, and moves its cursor with it. Whether a lost answer took effect, the cursor tells. */
async function consume(
  client: CratonClient,
  progress: { answered: number },
  isLoading: () => boolean,
): Promise<void> {
  let from = -1
  let seen = -1
  for (;;) {
    const wasLoading = isLoading()
    const events = await persist(() => client.read({ after: seen, limit: 1000 }))
    for (const event of events) {
      const to = Number(event.position)
      seen = to
      if (event.type !== 'Ordered') continue
      progress.answered += 1
      const effect = { subject: 'shipments', type: 'Shipped', data: { order: event.id } }
      while (from < to) {
        try {
          await client.append({ events: [effect], cursor: { name: 'shipping', from, to } })
          from = to
        } catch (error) {
          if (!(error instanceof CratonError)) throw error
          from = await persist(() => client.cursor('shipping'))
        }
      }
    }
    if (events.length === 0 && !wasLoading) return
  }
}

async function readLog(directory: string): Promise<Record<string, string>> {
  const log = path.join(directory, 'log')
  const segments = (await readdir(log)).filter((name) => name.endsWith('.segment'))
  const contents = segments.map(async (name) => [
    name,
    await readFile(path.join(log, name), 'utf8'),
  ])
  return Object.fromEntries(await Promise.all(contents)) as Record<string, string>
}
