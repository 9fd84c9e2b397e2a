import { writeFile } from 'node:fs/promises'
import test from 'ava'
import { ProcessCluster } from 'clustor/testing'
import { inPackage, until } from '../support/commands.js'

const booking = `const start = new Date('2030-03-01T09:00')
export default async ({ content }, ctx) => {
  if (content === 'wait') await ctx.signal('approve ' + start.toISOString())
  ctx.state.set('booked', start.toISOString() + ' ' + new Date(0).toLocaleTimeString('de'))
  return ctx.state.get('booked')
}`

test('a waiting turn and a replay keep their time zone on a node that restarts with another', async (t) => {
  const cluster = new ProcessCluster(await ProcessCluster.prepare({ owner: t, names: ['n'] }))
  const [api, metrics, peers] = [0, 1, 2].map((offset) => `127.0.0.1:${cluster.port('n', offset)}`)
  const config = {
    node: { id: 'n', data_dir: cluster.path('n') },
    api: { listen: api },
    metrics: { listen: metrics },
    coordination: { cluster: { bind_addr: peers, members: { n: { api, cluster: peers } } } },
  }
  await writeFile(cluster.path('config.yaml'), JSON.stringify(config))
  const start = async (TZ: string): Promise<void> => {
    const words = ['server', 'start', '--config', cluster.path('config.yaml')]
    cluster.launch('n', [process.execPath, inPackage('bin/caxton.js'), ...words], {
      env: { ...process.env, TZ },
    })
    await until(async () => (await fetch(`http://${api}/readyz`)).ok)
  }
  const call = async (route: string, body?: object): Promise<unknown> => {
    const headers = { 'content-type': 'application/json' }
    return (
      await fetch(
        `http://${api}/v1/${route}`,
        body && { method: 'POST', headers, body: JSON.stringify(body) },
      )
    ).json()
  }
  const [id, inBerlin] = ['a@waits', '2030-03-01T08:00:00.000Z']
  await start('Europe/Berlin')
  await call('agents', { agents: [{ name: 'a', code: btoa(booking) }] })
  await call('ask', { receiver: 'a', conversation_id: 'c' })
  await call('messages', {
    receiver: 'a',
    conversation_id: 'c',
    message_id: 'waits',
    content: 'wait',
  })
  await until(() => call(`invocations/${id}`), /approve 2030/)

  await cluster.kill('n', 'SIGTERM')
  await start('UTC')
  await call('invocations/signal', { id, name: `approve ${inBerlin}` })

  t.like(await call('invocations/result', { id }), {
    status: 'completed',
    reply: { content: `${inBerlin} 01:00:00` },
  })
  t.like(await call('ask', { receiver: 'a' }), { content: '2030-03-01T09:00:00.000Z 00:00:00' })
  t.like(await call('replay', { conversation_id: 'c' }), {
    rows: [{ verdict: 'equal' }, { verdict: 'equal' }],
  })
})
