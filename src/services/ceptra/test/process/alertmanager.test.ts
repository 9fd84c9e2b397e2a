import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import { TestProcess } from 'clustor/testing'
import { LocalNode } from '../support/local-node.js'
import { eventually, freePort } from '../support/run.js'

interface Alert {
  readonly labels: Readonly<Record<string, string>>
  readonly annotations: Readonly<Record<string, string>>
  readonly generatorURL: string
}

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

const ifInstalled = existsSync('/usr/bin/prometheus-alertmanager') ? test : test.skip

ifInstalled(
  'a real Alertmanager shows the alert with a link to its evidence, until it ends (needs prometheus-alertmanager)',
  async (t) => {
    const folder = await mkdtemp(path.join(tmpdir(), 'ceptra-alertmanager-'))
    const url = `http://127.0.0.1:${await freePort()}`
    await writeFile(
      `${folder}/config.yml`,
      'route: {receiver: nobody}\nreceivers: [{name: nobody}]\n',
    )
    const alertmanager = TestProcess.start([
      'prometheus-alertmanager',
      `--config.file=${folder}/config.yml`,
      `--storage.path=${folder}/data`,
      `--web.listen-address=${url.slice(7)}`,
      '--cluster.listen-address=',
    ])
    t.teardown(async () => {
      await alertmanager.kill()
      await rm(folder, { recursive: true, force: true, maxRetries: 5 })
    })

    const event = JSON.stringify({ id: 'o1', time: Date.now(), shop: 'berlin', amount: 5_000 })
    const { client } = await LocalNode.start(t)
    await client.define(bundle(url))
    await client.append([event])

    const shown = async (): Promise<Alert[]> =>
      (await (await fetch(`${url}/api/v2/alerts`)).json()) as Alert[]
    await eventually(async () => (await shown().catch(() => [])).length > 0)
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
