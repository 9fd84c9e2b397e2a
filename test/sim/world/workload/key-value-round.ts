/** The model-checked clients of `default`, for the length of one step. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import type { Client, KeyValueClient } from '../../../../src/client.js'
import { decodeCommand } from '../../../../src/key-value/codec.js'
import { codeOf, eventually, expect } from '../../../campaign/violation.js'
import { check } from './checks.js'
import { KeyValueWriter } from './key-value-writer.js'
import type { Traffic } from './traffic.js'

const partition = 'default'
const shortTtlMs = 300

/** Runs the clients beside a step that abandons no write and ends with a healthy cluster. @throws Violation */
export async function withKeyValueClients(
  traffic: Traffic,
  prefix: string,
  step: () => Promise<void>,
): Promise<void> {
  const clients = [await traffic.connect(), await traffic.connect()] as const
  const [first, second] = [clients[0].keyValue(partition), clients[1].keyValue(partition)]
  const { version } = await eventually(`${partition} is readable`, () => first.list({ prefix }))
  const writers = [
    new KeyValueWriter(traffic, `${prefix}a/`, first, second),
    new KeyValueWriter(traffic, `${prefix}b/`, second, first),
  ]
  const [writing, following] = [new AbortController(), new AbortController()]
  const repeat = ({ signal }: AbortController, action: () => Promise<void>): Promise<void> =>
    traffic.repeat(`partition ${partition}`, signal, action)
  const expiring = `${prefix}expiring/`
  const writes = [
    ...writers.map((writer) => repeat(writing, () => writer.sendBurst())),
    repeat(writing, () => renewLate(traffic, first, `${expiring}${performance.now()}`)),
  ]
  const feeds = [
    ...writers.map((writer) => repeat(following, () => writer.watch(version, following.signal))),
    repeat(following, () => checkSubscription(clients[0], prefix, following.signal)),
  ]
  await step()
  writing.abort()
  await Promise.all(writes)
  for (const writer of writers) await writer.verify()
  await eventually('leases that nobody renews expire', async () => {
    expect((await first.count({ prefix: expiring })) === 0, 'a key is left')
  })
  following.abort()
  await Promise.all([...feeds, ...clients.map((client) => client.close())])
}

/** Renews a lease at about the time of its expiry. That may fail, but a confirmed renewal must keep the key for a whole TTL. */
async function renewLate(traffic: Traffic, store: KeyValueClient, key: string): Promise<void> {
  try {
    const lease = await store.lease({ ttlMs: shortTtlMs, keepAlive: false })
    await store.put(key, '', { lease })
    await sleep(lease.remainingMs + integerBetween(traffic.random, 0, 80))
    await lease.renew()
    await sleep(integerBetween(traffic.random, 0, shortTtlMs))
    const row = await store.get(key)
    check(row !== null || lease.remainingMs === 0, `lease ${lease.id} expired before its TTL`)
  } catch (error) {
    if (codeOf(error) !== 'ERR_LEASE_EXPIRED') throw error
  }
}

/** A retried write is in the log twice, and must be delivered once. */
async function checkSubscription(
  client: Client,
  prefix: string,
  signal: AbortSignal,
): Promise<void> {
  const values = new Set<string>()
  try {
    for await (const { index, payload } of client.subscribe(partition, { signal })) {
      const command = decodeCommand(payload)
      if (command?.kind !== 'put' || !command.key.startsWith(prefix)) continue
      const value = Buffer.from(command.value).toString()
      check(!values.has(value), `a subscriber got a write again as entry ${index}`)
      values.add(value)
    }
  } catch (error) {
    // It ends with the error of a stopped replica if no other node serves it.
    if (!['ERR_INDEX_COMPACTED', 'ERR_READ_ONLY_FILESYSTEM'].includes(codeOf(error) ?? ''))
      throw error
  }
}
