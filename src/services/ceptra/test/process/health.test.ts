import test from 'ava'
import { range } from '../support/fleet.js'
import { LocalNode } from '../support/local-node.js'
import { bundleOf } from '../support/rules.js'
import { eventually, run } from '../support/run.js'

const counted = ['sum by (host) (count_over_time(one[1m]))']

test('status, why, /readyz, the metrics, the console and the log name a failing rule', async (t) => {
  const node = await LocalNode.start(t)
  const { url } = node.services
  await node.client.define(bundleOf(['name: large, when: payload.amount > 1000']))
  const cause = 'payload.amount is missing in the last 100 events'
  const page = async () => JSON.stringify(await node.client.get('/clustor/v1/pages/ceptra'))
  t.notRegex(await page(), /Failing rules/)

  await node.client.append(
    range(0, 100).map((id) => JSON.stringify({ id: `e${id}`, amount_cents: 500_000 })),
  )
  await eventually(() =>
    node.said.some((line) => line.includes(`rule large of echo is failing: ${cause}`)),
  )

  for (const command of ['status', 'why --rule large', 'why --rule large --event e5']) {
    const { stdout } = await run(`ceptra ${command} --server ${url}`)
    t.regex(
      stdout,
      new RegExp(
        `rule large is FAILING: 100 evaluated, 0 matched, 100 failed; last error: ${cause}`,
      ),
    )
  }
  t.regex(
    await (await fetch(`${url}/readyz`)).text(),
    new RegExp(`rule_failing.*rule large of echo .*${cause}`),
  )
  t.regex(
    await (await fetch(`${url}/metrics`)).text(),
    /^ceptra_rule_failing\{.*rule="large".*\} 1$/m,
  )
  t.regex(await page(), new RegExp(`Failing rules.*rule large of echo is failing: ${cause}`))
})

test('define warns of a rule that partitions would split, or refuses it, and ?key= keeps its lanes whole', async (t) => {
  const { client, services } = await LocalNode.start(t, {}, 4)
  const text = bundleOf(['name: three, when: w.a.value >= 3, hold: 5m'], counted)
  const keyed = (label: string): string =>
    text.replace('def_version: 2', `def_version: 3, partition_key: ${label}`)
  const events = range(0, 150).map((id) => ({ id, source: `/web-${id % 7}`, host: `u${id % 50}` }))

  t.regex(
    (await client.define(text)).warnings.join(),
    /rule three: its query a groups events by host/,
  )
  await t.throwsAsync(client.define(keyed('kind')), {
    code: 'ERR_BUNDLE_INVALID',
    message: /add the partition key kind/,
  })
  t.deepEqual((await client.define(keyed('host'))).warnings, [])
  await client.activate('echo')

  const response = await fetch(`${services.url}/append?key=host`, {
    method: 'POST',
    body: JSON.stringify(events),
  })
  t.like(await response.json(), { fired: 50 })
  t.like(await client.health('three'), { evaluated: 150, isFailing: false })
})

test('why explains the alerts of a sender that is behind, and the steps of a sequence', async (t) => {
  const { client } = await LocalNode.start(t)
  const steps =
    '{name: a, when: payload.v > 0}, {when: payload.v > steps.a.payload.v + 1, next: true}'
  const rules = [
    'name: three, when: w.a.value >= 3, hold: 5m',
    `name: jump, by: [host], sequence: {within: 1m, steps: [${steps}]}`,
  ]
  await client.define(bundleOf(rules, counted))
  const send = (host: string, time: number, values: number[]) =>
    client.append(
      values.map((v, step) =>
        JSON.stringify({ id: `${host}${time + step}`, source: host, host, v, time: time + step }),
      ),
    )
  const slowMs = Date.now() - 180_000
  await send('fast', Date.now(), [0, 0])

  await send('slow', slowMs, [1, 2, 9])
  await send('slow', slowMs + 5_000, [0])
  await send('slow', slowMs - 900_000, [0])

  const [three, jump] = await Promise.all(
    (await client.events(9)).map(({ event }) => client.why(event.id)),
  )
  t.like(three, { confirmed: true, contributionCount: 3, late: false })
  t.like(jump, { contributions: [{ role: 'step 1', payload: { v: 2 } }, { role: 'step 2' }] })
  t.like(await client.whyNot('three', `slow${slowMs - 900_000}`), { late: true })
})
