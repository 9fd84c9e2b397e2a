import { cp, mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'

import { until } from '../../../src/testing.js'
import type { Scenario, Site } from '../scenario.js'

const caxton = (site: Site, words: string): Promise<string> =>
  site.run(`caxton ${words}`, { CAXTON_SERVER: `http://${site.host}:7440` })
const examples = ['incident-desk', 'echo/echo.wasm', 'word-count/count.wasm']
const notes = `export default (message, ctx) => {
  const kept = ctx.state.get('notes') ?? []
  if (message.content !== 'list') ctx.state.set('notes', [...kept, message.content])
  return kept.join()
}
`

/** One caxton node that runs the release's examples, with the state of agents in a snapshot and in the log after it. */
export const caxtonScenario: Scenario = {
  name: 'caxton',
  isIn: (build) => build.has('src/services/caxton'),

  async create(site) {
    await cp(path.join(site.build.root, 'src/services/caxton/examples'), site.path('examples'), {
      recursive: true,
    })
    await writeFile(site.path('notes.js'), notes)
    await this.start(site, 'data')
    for (const example of examples) await caxton(site, `agent deploy examples/${example}`)
    await caxton(site, 'agent deploy notes.js')
    await caxton(site, 'send intake --demo')
    await caxton(site, 'ask notes early')
    await until(async () => (await caxton(site, 'ask desk status')).includes('1200 lines'))
    await site.run('clustor snapshot create --data-dir=data/raft --partition=caxton')
    await caxton(site, 'ask notes late')
    const created = await caxton(site, 'backup create --destination backup --compress')
    await writeFile(site.path('backup-id'), /backup-\d[\w-]+/.exec(created)?.[0] ?? '')
  },

  async restore(site) {
    const id = await readFile(site.path('backup-id'), 'utf8')
    await mkdir(site.path('restored'))
    await caxton(site, `backup restore --id ${id} --source backup --target restored`)
  },

  async start(site, source) {
    const { host } = site
    const config = {
      node: { id: 'node-1', data_dir: source, workers: 1 },
      api: { listen: `${host}:7440` },
      metrics: { listen: `${host}:7443` },
      coordination: { cluster: { bind_addr: `${host}:7442` } },
    }
    await writeFile(site.path('config.yaml'), JSON.stringify(config))
    site.serve('caxton server start --bootstrap --config config.yaml')
    await until(async () => (await caxton(site, 'cluster status')).includes('Leader: node-1'))
  },

  read: async (site) => ({
    notes: await until(() => caxton(site, 'ask notes list')),
    incidents: await caxton(site, 'ask desk status'),
    echo: await caxton(site, 'ask echo hello'),
  }),

  async write(site) {
    for (const example of examples) await caxton(site, `agent deploy examples/${example}`)
    await caxton(site, 'ask count word')
    await caxton(site, 'ask notes new')
  },
}
