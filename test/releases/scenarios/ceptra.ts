import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { cp, readdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import path from 'node:path'

import { until } from '../../../src/testing.js'
import type { Scenario, Site, Source } from '../scenario.js'

interface Alert {
  readonly bundle: string
  readonly labels: { readonly host: string }
  readonly event: { readonly rule: string }
}

const urlOf = ({ host }: Site): string => `http://${host}:7430`
const ceptra = (site: Site, words: string): Promise<string> =>
  site.run(`ceptra ${words}`, { CEPTRA_CONTROL_PLANE_URL: urlOf(site) })
const hasLifecycle = (site: Site): boolean => site.isSince('f03d8f4b')
const hasSenders = (site: Site): boolean => site.isSince('20e631eb')
const hasIsolation = (site: Site): boolean => site.isSince('b498c75f')

/** Its rule fires when a metric has three OTLP series, which no declared label tells apart. */
const seriesBundle = `
bundle: {name: series, def_version: 1, time: {grace: 0s}}
workflow:
  name: series
  phases:
    - name: feed
      type: source.events
      options: {when: payload.type == "gauge", labels: {host: payload.name}, samples: {depth: payload.value}}
    - name: day
      type: aggregate.promql
      options: {queries: {depth: {expression: 'sum by (host) (max_over_time(depth[1d]))'}}}
    - name: classify
      type: classify.cel
      options:
        bindings: {day: phase.day.metrics}
        rules:
          - {name: deep, when: 'day["depth"].value >= 3', emit: {channel: series}}
`

/** Its alerts wait for the slowest sender. */
const fleetBundle = `
bundle: {name: fleet, def_version: 1, time: {sender: host, wait: true, idle: 1h, lag: 1h, grace: 0s}}
workflow:
  name: fleet
  phases:
    - name: feed
      type: source.events
      options: {when: payload.type == "fleet", labels: {host: payload.host}}
    - name: classify
      type: classify.cel
      options:
        rules:
          - {name: hot, when: 'payload.heat > 80', emit: {channel: fleet}}
`

/** Rules that keep state between events, and a sink. The default `grace` would hold them for two minutes after a start. */
const hostsBundle = (name: string, site: Site): string => `
bundle: {name: ${name}, def_version: 1${hasSenders(site) ? ', time: {grace: 0s}' : ''}}
workflow:
  name: ${name}
  phases:
    - name: feed
      type: source.events
      options: {when: payload.type == "${name}", labels: {host: payload.host}, samples: {heat: payload.heat}}
    - name: day
      type: aggregate.promql
      options: {queries: {heat: {expression: 'max by (host) (max_over_time(heat[1d]))'}}}
    - name: judge
      type: classify.cel
      options:
        bindings: {day: phase.day.metrics}
        rules:
          - {name: hot, when: 'day["heat"].value > 80', for: 10m, labels: {severity: critical}, emit: {channel: ${name}}}
          - {name: silent, absent: 2h, by: [host], forget: 7d, emit: {channel: ${name}}}
          - name: flapping
            by: [host]
            sequence: {within: 1d, steps: ['payload.heat == 1', 'payload.heat == 2']}
            emit: {channel: ${name}}
    - {name: pager, type: sink.http, options: {channel: ${name}, url: "http://${site.host}:7439/"}}
`

/** One ceptra node with the release's example bundles: alerts, a setting, windows, pending rules, senders, a refused alert, a removed
 *  bundle, OTLP series, an event from the future and a reset clock, in a snapshot and in the log after it. */
export const ceptraScenario: Scenario = {
  name: 'ceptra',
  omitted: ['certificates'],
  isIn: (build) => build.has('src/services/ceptra'),

  async create(site) {
    await cp(path.join(site.build.root, 'src/services/ceptra/examples'), site.path('examples'), {
      recursive: true,
    })
    await this.start(site, 'data')
    await ceptra(site, 'define examples/quakes.yaml')
    await ceptra(site, 'settings set dedup_window_ms=7200000')
    await sendQuakes(site, 'Taiwan', [0, 1, 2])
    await sendQuakes(site, 'Chile', [3])
    if (hasLifecycle(site)) await beginAlerts(site)
    if (hasSenders(site)) {
      await writeFile(site.path('fleet.yaml'), fleetBundle)
      await ceptra(site, 'define fleet.yaml')
      await sendFleet(site, [
        ['slow', 0, 0],
        ['early', 1, 90],
        ['early', 5, 0],
      ])
    }
    if (hasIsolation(site)) {
      await writeFile(site.path('series.yaml'), seriesBundle)
      await ceptra(site, 'define series.yaml')
      await sendDepth(site, 'early')
    }
    await site.run('clustor snapshot create --data-dir=data --partition=p0')
    if (hasSenders(site))
      await sendFleet(site, [
        ['late', 2, 90],
        ['late', 5, 0],
      ])
    if (hasLifecycle(site)) {
      await sendHeat(site, [['pending-late', 13, 90]])
      await ceptra(site, 'remove retired')
      await ceptra(site, 'reset-clock quakes')
    }
    await sendQuakes(site, 'Chile', [4])
    await sendQuakes(site, 'Japan', [5, 6, 7])
    if (hasIsolation(site)) {
      await sendDepth(site, 'late')
      await append(site, [{ id: 'ahead', time: Date.now() + 3_600_000, type: 'ahead' }])
    }
    await site.run('clustor backup create --data-dir=data --partition=p0')
  },

  async restore(site) {
    await site.run('clustor backup restore backup --partition=p0 --cluster=restored --to=restored')
  },

  async start(site, source) {
    await issueCertificate(site, source)
    site.serve('ceptra start --role=standalone', {
      CEPTRA_ADMIN_BIND: `${site.host}:7430`,
      CEPTRA_RAFT_BIND: `${site.host}:7431`,
      CEPTRA_DATA_DIR: source,
      CEPTRA_PARTITIONS: '1',
      CEPTRA_TLS_IDENTITY_CERT: `certificates/${source}/n1/cert.pem`,
      CEPTRA_TLS_IDENTITY_KEY: `certificates/${source}/n1/key.pem`,
      CEPTRA_TLS_TRUST_BUNDLE: `certificates/${source}/n1/ca.pem`,
      ...(source === 'data' ? { CEPTRA_BACKUP_TO: 'backup' } : {}),
    })
    await until(() => get(site, '/readyz'))
  },

  async read(site, source) {
    return {
      alerts: JSON.parse(await get(site, '/v1/events?limit=100')) as unknown,
      bundle: await get(site, '/v1/definitions/quakes'),
      settings: source === 'data' ? await releasedSettings(site) : null,
      ...(hasLifecycle(site) && {
        undelivered: JSON.parse(await get(site, '/v1/undelivered')) as unknown,
        removedBundleStatus: (await fetch(`${urlOf(site)}/v1/definitions/retired`)).status,
      }),
    }
  },

  /** The third earthquake in Chile fires only if the windows have kept the two before it. */
  async write(site, source) {
    for (const name of source === 'data' ? await readdir(site.path('examples')) : []) {
      await site.run(`ceptra check examples/${name}`)
    }
    await sendQuakes(site, 'Chile', [8])
    if (hasLifecycle(site)) await completeAlerts(site)
    if (hasSenders(site)) await advanceSlowSender(site)
    if (hasIsolation(site)) await addThirdSeries(site)
  },
}

/** @throws unless the two recorded series are still apart. */
async function addThirdSeries(site: Site): Promise<void> {
  assert.deepEqual(await firedBy(site, 'series'), [])
  await sendDepth(site, 'new')
  await until(async () => (await firedBy(site, 'series')).includes('deep queue'))
}

async function sendDepth(site: Site, series: string): Promise<void> {
  const point = {
    timeUnixNano: `${Date.UTC(2018, 1, 4, 13)}000000`,
    asDouble: 1,
    attributes: [{ key: 'series', value: { stringValue: series } }],
  }
  const metrics = [{ name: 'queue', gauge: { dataPoints: [point] } }]
  const response = await fetch(`${urlOf(site)}/v1/metrics`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ resourceMetrics: [{ scopeMetrics: [{ metrics }] }] }),
  })
  assert.equal(response.status, 200, await response.text())
}

/** @throws unless the recorded slow sender still holds back the alerts of the others. */
async function advanceSlowSender(site: Site): Promise<void> {
  assert.deepEqual(await firedBy(site, 'fleet'), [])
  await sendFleet(site, [
    ['slow', 4, 0],
    ['slow', 5, 0],
  ])
  await until(async () => {
    assert.deepEqual(await firedBy(site, 'fleet'), ['hot early', 'hot late'])
    return true
  })
}

async function firedBy(site: Site, name: string): Promise<string[]> {
  const { events } = JSON.parse(await get(site, '/v1/events?limit=100')) as { events: Alert[] }
  return events
    .filter(({ bundle }) => bundle === name)
    .map(({ event, labels }) => `${event.rule} ${labels.host}`)
}

/** Leaves one alert firing and refused by its sink, one pending, and a sequence half matched. */
async function beginAlerts(site: Site): Promise<void> {
  const sink = createServer((_, response) => response.writeHead(400).end())
  await once(sink.listen(7439, site.host), 'listening')
  for (const name of ['hosts', 'retired']) {
    await writeFile(site.path(`${name}.yaml`), hostsBundle(name, site))
    await ceptra(site, `define ${name}.yaml`)
  }
  await sendHeat(site, [
    ['firing', 0, 90],
    ['firing', 11, 90],
    ['pending', 12, 90],
    ['flapping', 12, 1],
  ])
  await until(async () => (await get(site, '/v1/undelivered')).includes('firing'))
  sink.close().closeAllConnections()
}

/** @throws unless the rules go on from the state that `create` left. */
async function completeAlerts(site: Site): Promise<void> {
  await sendHeat(site, [
    ['flapping', 30, 2],
    ['flapping', 60, 0],
    // Soon after the recording, the time until minute 30 counts as an outage, and not as silence.
    ['other', 160, 0],
    ['other', 161, 0],
  ])
  const wanted = [
    'hot firing',
    'hot pending',
    'hot pending-late',
    'flapping flapping',
    'silent firing',
    'silent pending',
    'silent pending-late',
  ]
  await until(async () => {
    const fired = await firedBy(site, 'hosts')
    assert.deepEqual(fired.toSorted(), wanted.toSorted())
    return true
  })
}

/** The settings without those that were added after the release. */
async function releasedSettings(site: Site): Promise<unknown> {
  const text = await get(site, '/v1/settings')
  if (hasLifecycle(site)) return JSON.parse(text)
  return JSON.parse(text, (name, value: unknown) =>
    name === 'state_bytes_max' ? undefined : value,
  )
}

/** Certificates expire, so the fixture holds none. */
async function issueCertificate(site: Site, source: Source): Promise<void> {
  const folder = `certificates/${source}`
  if (existsSync(site.path(folder))) return
  const cluster = source === 'data' ? 'shop' : 'restored'
  await site.run(`clustor security init-ca --cluster ${cluster} --out ${folder}/ca`)
  const names = `--as node/n1 --host ${site.host}`
  await site.run(`clustor security issue --ca ${folder}/ca ${names} --out ${folder}/n1`)
}

type Readings = readonly [host: string, minute: number, heat: number][]

const sendFleet = (site: Site, readings: Readings): Promise<void> =>
  sendHeat(site, readings, 'fleet')

function sendHeat(site: Site, readings: Readings, type = 'hosts'): Promise<void> {
  const events = readings.map(([host, minute, heat]) => ({
    id: `${host}-${minute}`,
    time: Date.UTC(2018, 1, 4, 13, minute),
    type,
    host,
    heat,
  }))
  return append(site, events)
}

function sendQuakes(site: Site, region: string, minutes: readonly number[]): Promise<void> {
  const events = minutes.map((minute) => ({
    id: `${region}-${minute}`,
    time: Date.UTC(2018, 1, 4, 13, minute),
    mag: 5,
    place: `off the coast, ${region}`,
    type: 'earthquake',
  }))
  return append(site, events)
}

async function append(site: Site, events: readonly object[]): Promise<void> {
  const headers = { 'content-type': 'application/json' }
  const body = JSON.stringify(events)
  const response = await fetch(`${urlOf(site)}/append`, { method: 'POST', headers, body })
  const answer = (await response.json()) as { readonly accepted?: number }
  if (answer.accepted !== events.length) throw new Error(`/append: ${JSON.stringify(answer)}`)
}

async function get(site: Site, route: string): Promise<string> {
  const response = await fetch(urlOf(site) + route)
  if (!response.ok) throw new Error(`${route}: HTTP ${response.status}: ${await response.text()}`)
  return response.text()
}
