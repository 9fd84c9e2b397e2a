// docs/paging.md as it is typed, with seconds in place of minutes.
import { writeFile } from 'node:fs/promises'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import type { Alert } from '../support/alertmanager.js'
import { hasAlertmanager, startAlertmanager } from '../support/alertmanager.js'
import { LocalNode } from '../support/local-node.js'
import { blocksIn, readPage } from '../support/pages.js'
import { eventually, run } from '../support/run.js'
import { Webhook } from '../support/sinks.js'

const ifInstalled = hasAlertmanager ? test : test.skip

ifInstalled(
  'a silent host pages as critical, until it returns (needs prometheus-alertmanager)',
  async (t) => {
    const page = readPage('docs/paging.md')
    const [config = '', bundle = ''] = blocksIn(page, 'yaml')
    const [define = '', heartbeat = ''] = blocksIn(page)
    const pager = await Webhook.start(t)
    const { url } = await startAlertmanager(
      t,
      config.replace('http://127.0.0.1:5001', pager.url).replaceAll('10s', '1s'),
    )
    const { url: server, dataDir: cwd } = (await LocalNode.start(t)).services
    await writeFile(
      `${cwd}/hosts.yaml`,
      bundle.replace('http://127.0.0.1:9093', url).replace('5m', '5s'),
    )
    const type = async (script: string): Promise<void> => {
      const env = { CEPTRA_CONTROL_PLANE_URL: server }
      t.like(await run(script.replace('http://127.0.0.1:26020', server), { cwd, env }), { code: 0 })
    }
    const pages = (): (Alert & { status: string })[] =>
      pager.requests.flatMap(({ body }) => (JSON.parse(body) as { alerts: [] }).alerts)

    await type(define)
    await type(heartbeat)
    await eventually(() => pages().length > 0)
    await setTimeout(6_000)

    t.is(pages().length, 1)
    t.like(pages()[0], {
      status: 'firing',
      labels: { alertname: 'host_silent', host: 'web-1', severity: 'critical' },
    })
    t.deepEqual(pages()[0]?.annotations, { summary: 'web-1 has stopped sending heartbeats' })
    await type(heartbeat)
    await eventually(() => pages()[1]?.status === 'resolved')
  },
)
