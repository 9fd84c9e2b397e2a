import test from 'ava'
import { hasAlertmanager, startAlertmanager } from '../support/alertmanager.js'
import { LocalNode } from '../support/local-node.js'
import { eventually } from '../support/run.js'
import { noteBundle, notes } from '../support/sinks.js'

const bundle = (url: string): string => `
bundle: {name: orders, def_version: 1}
workflow:
  name: orders
  phases:
    - {name: feed, type: source.events, options: {labels: {shop: payload.shop}, samples: {n: "true"}}}
    # Its pane ends long after the alert does.
    - {name: year, type: aggregate.promql, options: {queries: {n: {expression: 'count_over_time(n[1y])'}}}}
    - name: judge
      type: classify.cel
      options:
        bindings: {year: phase.year.metrics}
        rules:
          - name: large_order
            when: payload.amount > 1000
            hold: 10m
            emit: {channel: orders, payload: {amount: payload.amount, orders-so-far: 'year["n"].value'}}
    - {name: out, type: sink.http, options: {channel: orders, format: alertmanager, url: "${url}"}}
`

const ifInstalled = hasAlertmanager ? test : test.skip

ifInstalled(
  'a real Alertmanager shows the alert with a link to its evidence, until it ends (needs prometheus-alertmanager)',
  async (t) => {
    const { url, alerts: shown } = await startAlertmanager(t)
    const event = JSON.stringify({ id: 'o1', time: Date.now(), shop: 'berlin', amount: 5_000 })
    const { client } = await LocalNode.start(t)
    await client.define(bundle(url))
    await client.append([event])

    await eventually(async () => (await shown()).length > 0)
    const [alert] = await shown()
    t.deepEqual(alert?.labels, { alertname: 'large_order', bundle: 'orders', shop: 'berlin' })
    t.deepEqual(alert?.annotations, { amount: '5000', orders_so_far: '1' })
    const evidence = (await (await fetch(alert?.generatorURL ?? '')).json()) as { matched: boolean }
    t.true(evidence.matched)

    await client.define(
      bundle(url).replace('def_version: 1', 'def_version: 2').replace('> 1000', '> 9000'),
    )
    await client.activate('orders')
    await eventually(async () => (await shown()).length === 0)
  },
)

ifInstalled(
  'alerts of two partitions, and of a label named bundle, stay apart (needs prometheus-alertmanager)',
  async (t) => {
    const { url, alerts } = await startAlertmanager(t)
    const { client } = await LocalNode.start(t, {}, 2)
    const options = { label: 'bundle', rule: { hold: '1h' } }
    await client.define(noteBundle([{ url, format: 'alertmanager' }], options))

    await client.append([
      ...notes(['a'], { partitionkey: 'u0', user: 'starter' }),
      ...notes(['b'], { partitionkey: 'u0', user: 'pro' }),
      ...notes(['c'], { partitionkey: 'u1', user: 'pro' }),
    ])

    await eventually(async () => (await alerts()).length === 3)
    const labels = (await alerts()).map((alert) => alert.labels)
    t.true(labels.every(({ bundle }) => bundle === 'notes'))
    t.deepEqual(labels.map((each) => each['exported_bundle']).sort(), ['pro', 'pro', 'starter'])
    t.deepEqual([...new Set(labels.map((each) => each['ceptra_partition']))].sort(), ['p0', 'p1'])
    await client.remove('notes')
    await eventually(async () => (await alerts()).length === 0)
  },
)
