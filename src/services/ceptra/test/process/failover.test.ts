import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { Cluster } from '../support/cluster.js'
import { failures, watchBundle } from '../support/logins.js'
import { startReceiver } from '../support/receiver.js'
import { eventually } from '../support/run.js'

for (const partitions of ['1', '2']) {
  test(`under SIGKILL nothing acknowledged is lost or counted twice, and an alert pages once (${partitions} partitions)`, async (t) => {
    const receiver = await startReceiver()
    t.teardown(() => receiver.close())
    // A failover must end within the hold of the alert.
    const env = { CEPTRA_PARTITIONS: partitions, CEPTRA_ELECTION_TIMEOUT_MS: '500' }
    const cluster = await Cluster.start(t, { env })
    await cluster.whole()
    const client = cluster.client()
    const rule = { hold: '10s', url: receiver.url }
    await client.define(watchBundle(rule))

    let acknowledged = 0
    let isSending = true
    let isRestarting = false
    const send = async (): Promise<void> => {
      while (isSending) {
        const { accepted, duplicates } = await client.append(failures(1, ['u0', 'u1']))
        t.is(accepted + duplicates.length, 2)
        acknowledged += 2
        // The node that starts needs the processor, and must replay all that is sent.
        if (isRestarting) await setTimeout(100)
      }
    }
    const load = send()
    for (const version of [2, 3]) {
      const before = acknowledged
      await eventually(() => acknowledged > before + 50)
      await client.define(watchBundle({ ...rule, version }))
      const leader = await cluster.leader()
      await cluster.kill(leader)
      isRestarting = true
      await cluster.startNodes([leader])
      isRestarting = false
      await client.activate('watch')
    }
    isSending = false
    await load

    t.regex(await cluster.must('n1', 'ceptra digest'), /3 of 3 nodes are equal/)
    t.is(await cluster.taken(), acknowledged, 'every acknowledged event counts once')
    for (const user of ['u0', 'u1']) {
      const pages = () => receiver.events.filter(({ data }) => data['user'] === user)
      await eventually(() => pages().some(({ status }) => status === 'resolved'))
      const ids = new Map(pages().map(({ id, status }) => [id, status]))
      t.deepEqual([...ids.values()], ['firing', 'resolved'], 'one alert, and its end')
      t.deepEqual(pages()[0]?.data, { user, failures: 10, labels: { user } })
    }
    t.log(`${acknowledged} events, ${receiver.events.length} pages`)
  })
}

test('without its leader a partition promotes a survivor; without two of three it acknowledges nothing until one is back', async (t) => {
  const cluster = await Cluster.start(t)
  await cluster.whole()
  const client = cluster.client('n3')
  await cluster.transfer('p0', 'n1')

  await cluster.kill('n1')
  const { accepted, duplicates } = await client.append(failures(1))
  t.is(accepted + duplicates.length, 4)
  t.regex(await cluster.leader(), /^n[23]$/)

  await cluster.kill('n2')
  await eventually(async () => (await client.state()).reasons.includes('leader_unknown'))
  const answer = await fetch(`${cluster.url('n3')}/append`, { method: 'POST', body: '{"id":"x"}' })
  t.is(answer.status, 503)
  t.like(await answer.json(), { code: 'ERR_NO_LEADER', reason: 'TRANSIENT_REDIRECT' })
  await cluster.startNodes(['n1'])
  t.like(await client.append(['{"id":"x"}']), { accepted: 1 })
})
