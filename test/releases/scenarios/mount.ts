import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { stringify } from 'smol-toml'

import type { ApplicationStatus } from '../../../src/apply/state-machine.js'
import { until } from '../../../src/testing.js'
import { connect } from '../../sqlite/fixtures/driver.js'
import type { Scenario, Site, Source } from '../scenario.js'
import type { Request } from './mount-application.js'

const application = fileURLToPath(import.meta.resolve('./mount-application.js'))
const [shop, notes] = ['app.db', 'var/notes.db']
const shopSchema = `
  PRAGMA user_version = 12;
  CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT, item TEXT, receipt BLOB);
  CREATE INDEX orders_by_item ON orders (item);
  CREATE TABLE audit (order_id REFERENCES orders);
  CREATE TRIGGER audited AFTER INSERT ON orders BEGIN INSERT INTO audit VALUES (new.id); END`
const addOrders = (label: string): string => `
  WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 20)
  INSERT INTO orders (item, receipt) SELECT '${label} ' || n, CAST(randomblob(8) || zeroblob(n * 300) AS BLOB) FROM numbers`

let lastRequestId = 0

/** An application with `clustor/register` and keys, killed within a transaction. It has mounted one database that was imported from its
 *  file, and one that it has created. The fixture holds their placeholders, its configuration and a backup. */
export const mountScenario: Scenario = {
  name: 'mount',
  endsWithKill: true,
  isIn: (build) => build.has('src/cli/register'),

  create: (site) => createApplication(site),

  async restore(site) {
    await site.run('clustor backup restore backup --cluster=app --to=restored --keys=keys.json')
  },

  async start(site, source) {
    const register = path.join(site.build.root, 'dist/lib/cli/register/main.js')
    const child = spawn(process.execPath, ['--import', pathToFileURL(register).href, application], {
      cwd: site.directory,
      env: { ...process.env, CLUSTOR_CONFIG: `${source}.toml` },
      stdio: ['pipe', 'pipe', 'pipe', 'ipc'],
    })
    await site.adopt('application', child).message((message) => message === 'ready')
  },

  async read(site) {
    const select = (sql: string): Promise<unknown[]> => run(site, shop, `SELECT ${sql}`)
    const orders = await select(
      'id, item, state, hex(substr(receipt, 1, 8)) AS receipt, length(receipt) AS size FROM orders',
    )
    assert.doesNotMatch(JSON.stringify(orders), /never committed/)
    return {
      orders,
      audit: await select('order_id FROM audit'),
      version: await select('* FROM pragma_user_version'),
      integrity: await select('* FROM pragma_integrity_check'),
      notes: await run(site, notes, "SELECT text FROM notes('note') ORDER BY rowid"),
      placeholders: await Promise.all(
        [shop, notes].map((file) => readFile(site.path(file), 'utf8')),
      ),
    }
  },

  write: (site) => addRows(site, 'new'),
}

/** The same application with `standby`. It was killed while it was active, so both databases hold its fence. */
export const standbyScenario: Scenario = {
  ...mountScenario,
  name: 'standby',
  isIn: (build) => build.has('src/node/standby'),

  create: (site) => createApplication(site, { standby: true }),

  async read(site, source) {
    const { nodes } = await site.json<{ nodes: [{ details: { application: ApplicationStatus } }] }>(
      `clustor status --json --partition=shop --data-dir=${source}`,
    )
    const { application } = nodes[0].details
    assert.ok(application.generation > 1, 'the application has replaced the recorded fence')
    return { ...((await mountScenario.read(site, source)) as object), after: application.previous }
  },
}

async function createApplication(site: Site, settings: object = {}): Promise<void> {
  await site.run('clustor keys create keys.json')
  await configure(site, 'data', settings)
  await configure(site, 'restored', settings)
  await importShop(site)
  await mountScenario.start(site, 'data')
  await run(site, notes, 'PRAGMA journal_mode = WAL; CREATE VIRTUAL TABLE notes USING fts5 (text)')
  await addRows(site, 'early')
  await clustor(site, 'snapshot create --partition=shop')
  await run(site, shop, "ALTER TABLE orders ADD state TEXT DEFAULT 'open'")
  await addRows(site, 'late')
  await clustor(site, 'backup create')
  await addRows(site, 'last')
  await run(site, shop, `BEGIN IMMEDIATE; ${addOrders('never committed')}`)
  await site.killAll()
}

async function configure(site: Site, source: Source, settings: object): Promise<void> {
  const config = {
    ...settings,
    cluster: 'app',
    dataDir: source,
    listen: `${site.host}:7471`,
    clientListen: `${site.host}:7472`,
    adminListen: 'none',
    keysFile: 'keys.json',
    ...(source === 'data' && { backupTo: 'backup' }),
    options: { segmentBytes: 262_144 },
    mounts: {
      shop: { path: shop, timeoutMs: 60_000, startLockMs: 1_000 },
      notes: { path: notes, timeoutMs: 60_000, staleMs: 100 },
    },
  }
  await writeFile(site.path(`${source}.toml`), stringify(config))
}

async function importShop(site: Site): Promise<void> {
  const file = connect(site.path(shop))
  file.exec(`${shopSchema}; ${addOrders('imported')}`)
  file.close()
  await site.run(`clustor sql import shop ${shop}`, { CLUSTOR_CONFIG: 'data.toml' })
  await rm(site.path(shop))
}

async function addRows(site: Site, label: string): Promise<void> {
  await run(site, shop, addOrders(label))
  await run(site, notes, `INSERT INTO notes VALUES ('${label} note')`)
}

const clustor = (site: Site, words: string): Promise<string> =>
  until(() => site.run(`clustor ${words} --data-dir=data`))

/** Has the application run SQL. @returns the rows of a SELECT. */
async function run(site: Site, file: string, sql: string): Promise<unknown[]> {
  const request: Request = { id: ++lastRequestId, file, sql }
  const running = site.process('application')
  running.child.send(request)
  const reply = await running.message((message) => (message as Request).id === request.id)
  return (reply as { rows: unknown[] }).rows
}
