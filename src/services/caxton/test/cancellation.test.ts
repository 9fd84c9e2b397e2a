import test from 'ava'
import { until } from './support/commands.js'
import { newGate, OneNode } from './support/one-node.js'
import type { Reply } from './support/one-node.js'

const node = new OneNode()
test.before(async (t) => {
  t.timeout(300_000)
  await node.open()
})
test.after.always(() => node.close())

const cancel = (id: string): Promise<Reply> => node.http('/v1/invocations/cancel', { id })

test('a request that fails during a cancellation does not cost the turn its compensation', async (t) => {
  const gate = newGate()
  const seen = await node.deploy(
    'declined',
    `try { if (!(await post('/charge')).ok) throw new Error('declined') }
     catch (error) { await post('/undo', error.name); throw error }`,
    ({ path }) => (path === '/charge' ? gate.opened.then(() => 402) : 'ok'),
  )
  const asked = node.ask('declined/1')
  await until(() => seen.length === 1)

  await cancel('declined/1')
  gate.open()

  t.regex(JSON.stringify(await asked), /was cancelled/)
  t.deepEqual(
    seen.map(({ path, body }) => `${path} ${body}`),
    ['/charge ', '/undo CancelledError'],
  )
})

test('a node that stops sends a waiting client to another node', async (t) => {
  const stopping = new OneNode()
  await stopping.open()
  const seen = await stopping.deploy('slow', `await post('/work')`, () => newGate().opened)
  const asked = stopping.http('/v1/ask', { receiver: 'slow', content: null })
  await until(() => seen.length === 1)

  await stopping.host.close()

  t.like(await asked, { http: 503, code: 'ERR_UNREACHABLE' })
  await stopping.close()
})

const bodies = {
  long: `'x'.repeat(200) + action + 'x'.repeat(200)`,
  binary: `new Uint8Array([255, ...new TextEncoder().encode(action)])`,
}

for (const [name, body] of Object.entries(bodies)) {
  test(`a compensation with a ${name} body is not taken for a repetition of the cancelled request`, async (t) => {
    const seen = await node.deploy(
      name,
      `const call = (action) => fetch(url('/rpc'), { method: 'POST', body: ${body} })
         .then(({ status }) => status, ({ name }) => name)
       return [await call('book'), await call('book'), await call('undo')]`,
      ({ body }) =>
        body.includes('book') ? { status: 503, headers: { 'retry-after': '3600' } } : 'ok',
    )
    const asked = node.ask(`${name}/1`)
    await until(() => seen.length === 1)

    await cancel(`${name}/1`)

    t.deepEqual(await asked, ['CancelledError', 'CancelledError', 200])
  })
}
