import { randomUUID } from 'node:crypto'
import { ListTasksRequest, SendMessageRequest, TaskState } from '@a2a-js/sdk'
import type { Task } from '@a2a-js/sdk'
import { ClientFactory } from '@a2a-js/sdk/client'
import type { Client as A2aClient } from '@a2a-js/sdk/client'
import test from 'ava'
import { readApp } from '../cli/app-files.js'
import { startHarness } from '../index.js'
import { until } from './support/commands.js'
import { newGate, OneNode } from './support/one-node.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const counting = `ctx.state.set('count', (ctx.state.get('count') ?? 0) + 1); return ctx.key + ' ' + ctx.state.get('count')`

const a2aClient = (agent: string): Promise<A2aClient> =>
  new ClientFactory().createFromUrl(`http://${node.host.listening}/a2a/${agent}/`)

const a2aRequest = (messageId: string, contextId: string, configuration = {}): SendMessageRequest =>
  SendMessageRequest.fromJSON({
    message: { messageId, contextId, role: 'ROLE_USER', parts: [{ text: 'hi' }] },
    configuration,
  })

test.serial(
  'with sessionKeys, 40 A2A contexts wait for their model at the same time',
  async (t) => {
    const gate = newGate()
    const respond = (_: unknown, { length }: readonly unknown[]): Promise<string> => {
      if (length === 39) gate.open()
      return gate.opened
    }
    await node.deploy('chat', `await post('/model'); ${counting}`, respond, { sessionKeys: true })
    const client = await a2aClient('chat')
    const contexts = Array.from({ length: 40 }, (_, n) => (n === 0 ? 'x'.repeat(128) : `c${n}`))

    const replies = await Promise.all(
      contexts.map((id, n) => client.sendMessage(a2aRequest(`m${n}`, id))),
    )

    t.like(replies[7], { contextId: 'c7', parts: [{ content: { value: 'c7 1' } }] })
    t.true(replies.every((reply) => 'messageId' in reply))
    t.like(await client.sendMessage(a2aRequest('again', 'c7')), {
      parts: [{ content: { value: 'c7 2' } }],
    })
  },
)

test.serial('a slow turn is a working A2A task, which completes or is cancelled', async (t) => {
  await node.deploy('slow', `return ctx.signal('go')`, undefined, { sessionKeys: true })
  await node.deploy('other', '')
  const client = await a2aClient('slow')
  const start = (id: string): Promise<unknown> =>
    client.sendMessage(a2aRequest(id, id, { returnImmediately: true }))
  const [one, other] = (await Promise.all([start('one'), start('two')])) as [Task, Task]
  const get = ({ id }: Task): Promise<Task> => client.getTask({ id, tenant: '' })
  const cancel = ({ id }: Task): Promise<Task> =>
    client.cancelTask({ id, tenant: '', metadata: {} })
  t.like(await get(one), { id: 'slow/one@one', status: { state: TaskState.TASK_STATE_WORKING } })

  await node.http('/v1/invocations/signal', { id: one.id, name: 'go', content: 'report' })
  await cancel(other)

  await until(async () => (await get(other)).status?.state === TaskState.TASK_STATE_CANCELED)
  await until(async () => (await get(one)).status?.state === TaskState.TASK_STATE_COMPLETED)
  t.like(await get(one), {
    contextId: 'one',
    artifacts: [{ parts: [{ content: { value: 'report' } }] }],
  })
  await t.throwsAsync(cancel(one), { message: /has ended/ })
  await t.throwsAsync((await a2aClient('other')).getTask({ id: one.id, tenant: '' }), {
    message: /not found/,
  })
})

test.serial('a cancelled A2A proxy ends after its remote task has compensated', async (t) => {
  const seen = await node.deploy(
    'distant',
    `try { await ctx.signal('go') } finally { await post('/undo') }`,
  )
  await node.http('/v1/agents', {
    agents: await readApp(`http://${node.host.listening}/a2a/distant`, { name: 'near' }),
  })
  await node.send('near@1', 'hi')
  await node.untilStatus('distant', 'waiting')

  await node.http('/v1/invocations/cancel', { id: 'near@1' })

  await node.untilStatus('near@1', 'cancelled')
  t.is(seen.length, 1)
})

test.serial(
  'A2A contexts that use one message id get their own replies, once, and are listed',
  async (t) => {
    await node.deploy(
      'desk',
      `if (message.conversation_id === 'slow') await ctx.signal('go'); ${counting}`,
    )
    const client = await a2aClient('desk')
    const list = (given: object): ReturnType<A2aClient['listTasks']> =>
      client.listTasks(ListTasksRequest.fromJSON(given))

    for (const [context, count] of [
      ['ann', 1],
      ['bob', 2],
      ['', 3],
      ['bob', 2],
      ['ann', 1],
      ['', 3],
    ] as const)
      t.like(await client.sendMessage(a2aRequest('1', context)), {
        parts: [{ content: { value: `undefined ${count}` } }],
      })
    await client.sendMessage(a2aRequest('2', 'slow', { returnImmediately: true }))

    const first = await list({ pageSize: 3 })
    t.like(first, { totalSize: 4, tasks: [{ id: 'desk@2' }] })
    t.like(await list({ pageToken: first.nextPageToken }), {
      nextPageToken: '',
      tasks: [{ contextId: 'ann' }],
    })
    t.like(await list({ status: 'TASK_STATE_WORKING' }), { totalSize: 1 })
    t.like(await list({ contextId: 'bob' }), { totalSize: 1 })
  },
)

test.serial('a node that stops leaves a waiting A2A client a working task', async (t) => {
  const stopping = new OneNode()
  await stopping.open()
  t.teardown(() => stopping.close())
  await stopping.deploy('slow', `return ctx.signal('go')`)
  const client = await new ClientFactory().createFromUrl(
    `http://${stopping.host.listening}/a2a/slow/`,
  )
  const sent = client.sendMessage(a2aRequest('1', 'ann'))
  await stopping.untilStatus('slow', 'waiting')

  await stopping.host.close()

  t.like(await sent, { id: 'slow@1', status: { state: TaskState.TASK_STATE_WORKING } })
})

test.serial('behind a proxy that ends TLS, the agent card names https', async (t) => {
  await node.deploy('carded', '')
  const url = `http://${node.host.listening}/a2a/carded/.well-known/agent-card.json`

  for (const headers of [{ 'x-forwarded-proto': 'https' }, { forwarded: 'for=x;proto=https' }])
    t.like(await (await fetch(url, { headers })).json(), {
      url: `https://${node.host.listening}/a2a/carded`,
    })
})

test.serial(
  'with sessionKeys, a first message runs once, and only its context lists it',
  async (t) => {
    await node.deploy('diary', counting, undefined, { sessionKeys: true })
    const client = await a2aClient('diary')
    const contextOf = async (id: string): Promise<string> =>
      (await client.sendMessage(a2aRequest(id, ''))).contextId
    const list = (given: object): Promise<unknown> =>
      client.listTasks(ListTasksRequest.fromJSON(given))
    const id = randomUUID()

    const contextId = await contextOf(id)

    t.is(await contextOf(id), contextId)
    t.not(await contextOf('1'), await contextOf('1'))
    t.like(await list({ contextId }), { totalSize: 1 })
    t.like(await list({}), { totalSize: 0 })
    await t.throwsAsync(list({ contextId, pageToken: 'junk' }), { message: /nextPageToken/ })
  },
)

test.serial('a first message that an earlier release accepted is not run again', async (t) => {
  const old = new OneNode()
  await old.open({ format: 3 })
  t.teardown(() => old.close())
  await old.deploy('pay', counting)
  const contextId = randomUUID()
  await old.ask('pay', 'hi', { message_id: 'u1', conversation_id: contextId })
  const client = await new ClientFactory().createFromUrl(`http://${old.host.listening}/a2a/pay/`)
  const first = { contextId, parts: [{ content: { value: 'undefined 1' } }] }

  t.like(await client.sendMessage(a2aRequest('u1', '')), first)
  old.openGates()
  await old.ask('pay')
  t.like(await client.sendMessage(a2aRequest('u1', '')), first)
})

test.serial('an A2A proxy repeats a message and a cancellation that got 503', async (t) => {
  const seen = await node.deploy(
    'swamped',
    `try { await ctx.signal('go') } finally { await post('/undo') }`,
  )
  const refused = new Set<string>()
  const harness = await startHarness({
    timeoutMs: 120_000,
    fetch: async (request) => {
      const body = await request.text()
      const { id, method } = JSON.parse(body) as { id: number; method: string }
      if (refused.has(method))
        return fetch(request.url, { method: 'POST', headers: request.headers, body })
      refused.add(method)
      return Response.json(
        { jsonrpc: '2.0', id, error: { code: -32603, message: 'busy' } },
        { status: 503 },
      )
    },
  })
  t.teardown(() => harness.close())
  await harness.deploy(`http://${node.host.listening}/a2a/swamped`, { name: 'far' })
  const asked = harness.ask('far', 'hi').catch((error: unknown) => String(error))
  await until(() => refused.has('GetTask'))

  await harness.cancel('far')

  t.regex(String(await asked), /cancelled/)
  t.is(seen.length, 1)
})

test.serial(
  'after its result has expired, a message id is free in other contexts only',
  async (t) => {
    await node.deploy('forgetful', counting)
    await node.deploy('idle', `await ctx.signal('never')`)
    const client = await a2aClient('forgetful')
    await client.sendMessage(a2aRequest('1', 'ann'))
    await node.send('idle@m')

    // An invocation that ends two days from now sweeps the results.
    const later = {
      format: 3,
      at: Date.now() + 2 * 864e5,
      address: 'idle',
      message: 'm',
      force: true,
    } as const
    await node.host.delivery.proposals.settle({ kind: 'cancel', ...later })

    await t.throwsAsync(client.sendMessage(a2aRequest('1', 'ann')), { message: /ERR_EXPIRED/ })
    for (const context of ['carl', 'carl'])
      t.like(await client.sendMessage(a2aRequest('1', context)), {
        parts: [{ content: { value: 'undefined 2' } }],
      })
  },
)
