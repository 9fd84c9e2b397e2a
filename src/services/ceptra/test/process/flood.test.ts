import { constants } from 'node:buffer'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'ava'
import { CeptraClient } from '../../client.js'
import { decodeState, digestOf, encodeState } from '../../engine/codec.js'
import { Partition } from '../../engine/partition.js'
import { Cluster } from '../support/cluster.js'
import { TestEngine } from '../support/engine.js'

const bundleWith = (options: string): string => `
bundle: {name: echo, def_version: 2}
workflow:
  name: echo
  phases:
    - {name: feed, type: source.events, options: {labels: {user: payload.user}, samples: {one: "true"}}}
    - {name: judge, type: classify.cel, options: {rules: [{name: any, when: "true", by: [user], ${options}, emit: {payload: {user: payload.user, id: payload.id}}}]}}
`

for (const [options, expected] of [
  ['hold: 24h', { alerts: 100_000, overflows: 7 }],
  ['unless: {within: 1h, when: "false"}', { overflows: 7 }],
] as const) {
  test(`a legacy rule with ${options} keeps a bounded number of lanes, also after a snapshot`, (t) => {
    const [engine, copy] = [
      new TestEngine(undefined, undefined, { bounded: true }),
      new TestEngine(),
    ]
    engine.install(bundleWith(options))
    engine.send(Array.from({ length: 100_006 }, (_, user) => ({ id: `e${user}`, user })))
    decodeState(copy.partition, encodeState(engine.partition))

    for (const each of [engine, copy]) {
      t.is(each.send([{ id: 'last', user: 'last' }]).fired, 'alerts' in expected ? 1 : 0)
      t.like(each.view.bundles, [expected])
    }
  })
}

test('huge values stay out of the state, and in lanes of their own', (t) => {
  const engine = new TestEngine()
  engine.install(bundleWith('hold: 24h'))

  const { derived } = engine.send(['a', 'b'].map((id) => ({ id, user: 'x'.repeat(500_000) + id })))
  for (const elapsedMs of ['0', '3000']) engine.apply('tick', elapsedMs)

  t.true(Buffer.concat(encodeState(engine.partition)).length < 20_000)
  t.deepEqual(
    derived.map(({ data: { id, user } }) => ({ id, user })),
    ['a', 'b'].map((id) => ({ id, user: '[omitted: 500001 characters]' })),
  )
})

test('a state beyond the longest string is saved and restored', (t) => {
  const [engine, copy] = [new TestEngine(), new Partition('p0')]
  engine.send([{ id: 'a', amount: 1 }])
  const { outbox } = engine.partition
  const labels = { user: 'x'.repeat(constants.MAX_STRING_LENGTH / 1_000) }
  for (const derived of outbox.latest(1))
    while (outbox.sequence <= 1_001) outbox.add({ ...derived, labels })

  decodeState(copy, encodeState(engine.partition))

  t.is(copy.outbox.backlog('none', 'alerts'), 1_002)
})

test('a version from before the gate has no limits, and its partition writes format 3', (t) => {
  const [partition, copy] = [new Partition('p0'), new Partition('p0')]
  const user = 'x'.repeat(10_000)
  const entries = [
    ['define', JSON.stringify({ text: bundleWith('hold: 24h'), from: 2 })],
    ['activate', 'echo'],
    ['events', JSON.stringify({ id: 'a', user })],
  ] as const
  entries.forEach(([kind, body], at) => partition.apply({ kind, body, leaderMs: 1 }, at + 1))

  decodeState(copy, encodeState(partition))

  t.regex(String(encodeState(copy)[0]), /^\{"format":3,/)
  t.like(copy.ongoing(), [{ labels: { user }, event: { data: { user } } }])
  t.is(digestOf(copy), digestOf(partition))
})

test('a new cluster has the gate open, whichever node takes the definition', async (t) => {
  const cluster = await Cluster.start(t, { count: 3 })
  const post = (node: string, path: string, type: string, body: string): Promise<Response> =>
    fetch(cluster.url(node) + path, { method: 'POST', headers: { 'content-type': type }, body })
  for (const node of ['n1', 'n2', 'n3']) {
    const text = bundleWith('hold: 24h').replaceAll('echo', `echo${node}`)
    await post(node, '/v1/definitions', 'application/yaml', text)
  }

  const event = JSON.stringify({ id: 'a', user: 'x'.repeat(10_000) })
  const answer = await (await post('n1', '/append', 'application/x-ndjson', event)).text()

  t.is(answer.match(/omitted: 10000/g)?.length, 3, answer.slice(0, 500))
})

test('a flood of large requests is refused by name, and what was acknowledged counts once', async (t) => {
  const cluster = await Cluster.start(t, { count: 1 })
  const post = async (body: string): Promise<string> =>
    (
      await fetch(`${cluster.url()}/append`, {
        method: 'POST',
        headers: { 'content-type': 'application/x-ndjson' },
        body,
      })
    ).text()

  const answers = await Promise.all(
    Array.from({ length: 100 }, (_, id) => post(`{"id":"${id}","text":"${'x'.repeat(900_000)}"}`)),
  )

  const taken = answers.filter((answer) => !answer.includes('TRANSIENT_BACKPRESSURE'))
  t.true(taken.length > 0 && taken.every((answer) => answer.includes('"accepted":1')))
  t.is(await cluster.taken(), taken.length)
  t.regex((await post('x\n'.repeat(500_000))).slice(0, 200), /500000 items/)
})

test('the client repeats a request that a node has no room for', async (t) => {
  const statuses = [429, 200]
  const server = createServer((_request, response) =>
    response.writeHead(statuses.shift() ?? 500).end('{"accepted":1}'),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const client = new CeptraClient([`http://127.0.0.1:${(server.address() as AddressInfo).port}`])

  t.like(await client.append(['{"id":"a"}']), { accepted: 1 })
})
