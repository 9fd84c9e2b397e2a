import { get } from 'node:http'
import type { IncomingMessage } from 'node:http'
import test from 'ava'
import { LoopbackCluster, putCommand } from '../cluster/loopback-cluster.js'
import { cacheState, seedRefusal } from '../../src/admin/seed-refusals.js'
import { ask } from './admin-client.js'

test('a reason that begins is an event', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.start('n1', { admin: { listen: '127.0.0.1:0' } })
  const node = cluster.node('n1')
  const reason = { code: 'empty', subject: 'shelf', sentence: 'It is empty.', help: 'Fill it.' }
  node.why.add('shelves', () => [reason])

  const response = await new Promise<IncomingMessage>((resolve) => {
    get(`http://${node.admin?.addresses[0]}/v1/events`, { agent: false }, resolve)
  })
  let text = ''
  for await (const chunk of response) {
    text += String(chunk)
    if (text.includes('"empty"')) break
  }

  t.regex(text, /event: began\ndata: \{.*"sentence":"It is empty\."/)
})

test('scripts that ask in the older form get their fields', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.start('n1', { admin: { listen: '127.0.0.1:0' } })
  await (await cluster.leader()).propose(putCommand('a', 'one'))
  const address = cluster.node('n1').admin?.addresses[0] ?? ''

  const why = await ask(address, '/why/not-leader/default')
  const taken = await ask(address, '/admin/snapshot-trigger', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ partition_id: 'default', reason: 'test' }),
  })

  t.like(why.json, { leader_id: 'n1', local_role: 'Leader', quorum_status: { quorum_size: 1 } })
  t.deepEqual(taken.json, { partition_id: 'default', accepted: true })
  t.is((await ask(address, '/why/not-leader/nothing')).status, 404)
})

test('refusals in the older form say when to come back', (t) => {
  const refusal = (code: string, fields: Record<string, unknown>): object | null =>
    seedRefusal({ code, fields, message: '', retryable: true, outcome: 'not-applied', help: null })

  t.like(refusal('ERR_BUSY', { reason: 'WALDevice', retryAfterMs: 52, waitingEntries: 4_000 }), {
    reason: 'WALDevice',
    retry_after_ms: 52,
    observed_backlog_entries: 4_000,
  })
  t.like(refusal('ERR_CONTROL_UNAVAILABLE', {}), { reason: 'CacheExpired', retry_after_ms: 250 })
  t.is(refusal('ERR_NOT_LEADER', {}), null)
  t.deepEqual([cacheState(0), cacheState(70_000)], ['Fresh', { Cached: { age_ms: 70_000 } }])
})
