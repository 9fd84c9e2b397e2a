import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import type { PartitionStatus } from 'clustor'
import { until } from 'clustor/testing'
import { Cluster } from '../support/cluster.js'
import { range } from '../support/fleet.js'
import { failures, watchBundle } from '../support/logins.js'
import { randomNumbers } from '../support/random.js'
import { electionTimeoutMs, eventually } from '../support/run.js'

test('partitions with different leaders take one request, and one barrier changes the rules of all', async (t) => {
  const cluster = await Cluster.start(t, { env: { CEPTRA_PARTITIONS: '2' } })
  const client = cluster.client('n3')
  await cluster.whole()
  await cluster.transfer('p0', 'n1')
  await cluster.transfer('p1', 'n2')
  await client.define(watchBundle())

  const lines = [...failures(10, ['u0', 'u1']), ...failures(5, ['u2', 'u3'])]
  const answer = await client.append([...lines, 'no event', lines[0] ?? '', lines[1] ?? ''])
  t.like(answer, {
    accepted: 30,
    fired: 2,
    refused: [{ offset: 30 }],
    duplicates: [{ offset: 31 }, { offset: 32 }],
  })
  t.like((await client.state()).partitions, [{ taken: 15 }, { taken: 15 }])
  for (const { id } of answer.derived)
    t.like(await client.why(id), { confirmed: true, contributionCount: 10 })
  t.like(await client.get('/routing'), [
    { partition_id: 'p0', leader_url: cluster.url('n1'), members: ['n1', 'n2', 'n3'] },
    { partition_id: 'p1', leader_url: cluster.url('n2') },
  ])

  await cluster.write('new.yaml', watchBundle({ version: 2, least: 5 }))
  t.regex(
    await cluster.must('n3', 'ceptra backtest new.yaml'),
    /30 events: 2 alerts stay, 0 go, 2 come/,
  )
  t.regex(await cluster.must('n3', 'ceptra define new.yaml'), /version 2 is staged/)
  const warmups = () => client.get<{ shadow_apply_state: string }[]>('/warmup')
  await eventually(
    async () =>
      (await warmups()).filter((each) => each.shadow_apply_state === 'Ready').length === 6,
  )
  t.like(await client.get('/activation'), {
    barrier_id: 'watch',
    partitions: ['p0', 'p1'],
    state: 'Ready',
  })

  await cluster.stop('n1', 'SIGKILL')
  await until(async () => {
    const { control, partitions } = await client.state()
    return [control, ...partitions].every(({ leader }) => leader === 'n2' || leader === 'n3')
  })
  t.regex(await cluster.must('n3', 'ceptra activate watch'), /version 2 is in force/)
  t.is(await client.get('/activation'), null)
  const events = await client.events(9)
  t.deepEqual(events.map(({ labels }) => labels['user']).sort(), ['u0', 'u1', 'u2', 'u3'])
  for (const { event } of events)
    t.like(await client.why(event.id), { confirmed: true, matched: true })

  t.regex(
    (await cluster.run('n1', 'CEPTRA_PARTITIONS=3 ceptra start')).stderr,
    /CEPTRA_PARTITIONS must be 2/,
  )
  await cluster.startNodes(['n1'])
  await cluster.whole()
  t.regex(await cluster.must('n1', 'ceptra digest'), /3 of 3 nodes are equal at entry \d+ of p1/)
  await cluster.must('n1', 'ceptra freeze p1')
  t.like(await client.append(failures(1, ['u0', 'u1'])), {
    accepted: 1,
    refused: [{ reason: 'PERMANENT_EPOCH' }],
  })
  t.regex(
    (await cluster.run('n1', 'ceptra freeze p7')).stderr,
    /there is no partition p7; there are p0, p1/,
  )
})

test('founders with names from elsewhere enter themselves as nodes, and a later one needs its role first', async (t) => {
  const cluster = await Cluster.create(t, { isForeign: true, env: { CEPTRA_PARTITIONS: '2' } })
  const founders = ['n1', 'n2']
  await cluster.startNodes(founders, { peers: founders })
  const client = cluster.client('n1')
  const roles = async () => (await client.get<{ roles: object }>('/clustor/v1/roles')).roles
  await eventually(async () => Object.keys(await roles()).length === 2)
  t.deepEqual(await roles(), {
    'URI:spiffe://mesh/ceptra/n1': 'node',
    'URI:spiffe://mesh/ceptra/n2': 'node',
  })

  cluster.spawn('n3')
  await eventually(() => /ceptra\/n3.*no role.*clustor roles set/.test(cluster.stderrOf('n3')))
  await cluster.must(
    'n1',
    'clustor roles set spiffe://mesh/ceptra/n3 node --endpoints unix:$CEPTRA_DATA_DIR/admin.sock',
  )
  await cluster.ready('n3')

  await cluster.client('n3').define(watchBundle())
  t.like(await cluster.client('n3').append(failures(10)), { accepted: 40, fired: 4 })
  const stranger = `curl -s -o /dev/null -w '%{http_code}' --cacert $CEPTRA_TLS_TRUST_BUNDLE -d '{"id":"x"}' ${cluster.url()}/append`
  t.is(await cluster.must('n1', stranger), '401')
})

test('a rule that works for seconds costs neither the office nor the time of another partition', async (t) => {
  const cluster = await Cluster.start(t, { env: { CEPTRA_PARTITIONS: '2' } })
  const client = cluster.client('n1')
  await cluster.whole()
  // With one event, this takes minutes on any machine, so the test does not depend on how long its own requests take.
  const when = 'payload.rounds.exists(n, payload.text.matches("(a|b)*a(a|b){40}$"))'
  await client.define(watchBundle().replace(/when: .*/, `when: '${when}'`))
  await client.state()
  await client.append(failures(1, ['u0', 'u1']))
  const terms = async () =>
    (await client.get<{ lease_epoch: number }[]>('/routing')).map((row) => row.lease_epoch)
  const progress = () => client.get<PartitionStatus>('/clustor/v1/partitions/p0')
  const before = await terms()
  const random = randomNumbers(3)
  const text = Array.from({ length: 500_000 }, () => (random() < 0.5 ? 'a' : 'b')).join('')
  const slow = {
    id: 'slow',
    partitionkey: 'u0',
    text: text + 'b'.repeat(41),
    rounds: range(0, 1_000),
  }
  const { commitIndex: indexBefore } = await progress()

  // The request fails when the nodes are killed.
  fetch(`${cluster.url('n1')}/append`, { method: 'POST', body: JSON.stringify(slow) }).catch(
    () => undefined,
  )
  await until(async () => {
    const { commitIndex, appliedIndex } = await progress()
    if (commitIndex <= Math.max(indexBefore, appliedIndex)) return false
    // Raft would lose its leader if it stood still for so long.
    await setTimeout(1.5 * electionTimeoutMs)
    return (await progress()).appliedIndex === appliedIndex
  })
  for (let count = 0; count < 6; count++) {
    t.like(await client.append(failures(1, ['u1'])), { accepted: 1 })
  }

  const { commitIndex, appliedIndex } = await progress()
  t.true(appliedIndex < commitIndex, 'the rule is still at work')
  t.deepEqual(await terms(), before)
})
