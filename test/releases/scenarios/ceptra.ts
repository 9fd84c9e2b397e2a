import { existsSync } from 'node:fs'
import { cp, readdir } from 'node:fs/promises'
import path from 'node:path'

import { until } from '../../../src/testing.js'
import type { Scenario, Site, Source } from '../scenario.js'

const urlOf = ({ host }: Site): string => `http://${host}:7430`
const ceptra = (site: Site, words: string): Promise<string> =>
  site.run(`ceptra ${words}`, { CEPTRA_CONTROL_PLANE_URL: urlOf(site) })

/** One ceptra node with the release's example bundles: alerts, a setting, and windows in a snapshot and in the log after it. */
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
    await site.run('clustor snapshot create --data-dir=data --partition=p0')
    await sendQuakes(site, 'Chile', [4])
    await sendQuakes(site, 'Japan', [5, 6, 7])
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
    for (const name of await readdir(site.path('examples'))) {
      await site.run(`ceptra check examples/${name}`)
    }
    return {
      alerts: JSON.parse(await get(site, '/v1/events?limit=100')) as unknown,
      bundle: await get(site, '/v1/definitions/quakes'),
      settings: source === 'data' ? await releasedSettings(site) : null,
    }
  },

  /** The third earthquake in Chile fires only if the windows have kept the two before it. */
  write: (site) => sendQuakes(site, 'Chile', [8]),
}

/** The settings without those that were added after the releases. */
async function releasedSettings(site: Site): Promise<unknown> {
  const text = await get(site, '/v1/settings')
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

async function sendQuakes(site: Site, region: string, minutes: readonly number[]): Promise<void> {
  const events = minutes.map((minute) => ({
    id: `${region}-${minute}`,
    time: Date.UTC(2018, 1, 4, 13, minute),
    mag: 5,
    place: `off the coast, ${region}`,
    type: 'earthquake',
  }))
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
