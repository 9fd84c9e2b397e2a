import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import test from 'ava'
import type { Page } from 'playwright-core'
import type { ExecutionContext } from 'ava'

import { freePortRange } from '../../src/testing.js'
import { packageRoot } from '../house/project.js'
import { assertReadable, browserTest, go, headline } from '../support/browser.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

let cratonAddress = ''
let caxtonPort = 0
const env = {
  ...process.env,
  CRATON_SERVER_CLUSTER_ADDRESS: '127.0.0.1:0',
  CRATON_SERVER_HTTP_ADDRESS: '127.0.0.1:0',
  CRATON_TELEMETRY_METRICS_ADDRESS: '127.0.0.1:0',
  CEPTRA_ELECTION_TIMEOUT_MS: '3000',
  CAXTON_SERVER: '',
}
const around = { cwd: packageRoot, env }
const quakes = 'data/earthquakes.ndjson'
const migration = `CREATE TABLE mild (id text PRIMARY KEY, mag float8 CHECK (mag < 6.3));
CREATE RULE mild AS ON INSERT TO events WHERE NEW.type = 'Quake'
  DO ALSO INSERT INTO mild VALUES (NEW.data->>'id', (NEW.data->>'mag')::float8);`

test.before(async () => {
  cratonAddress = `127.0.0.1:${await freePortRange(1)}`
  caxtonPort = await freePortRange(3)
  env.CAXTON_SERVER = `http://127.0.0.1:${caxtonPort}`
})

const programOf = (name: string): string => path.join(packageRoot, 'node_modules', '.bin', name)
const run = (name: string, ...words: string[]): Promise<unknown> =>
  promisify(execFile)(programOf(name), words, around)

/** @returns the address of the console, as the product prints it. */
function serve(t: ExecutionContext, name: string, ...words: string[]): Promise<string> {
  const child = spawn(programOf(name), [...words, '--data-dir', temporaryDirectory(t)], around)
  const exited = once(child, 'exit')
  t.teardown(async () => {
    child.kill()
    await exited
  })
  return new Promise((resolve, reject) => {
    const lines: string[] = []
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on('line', (line) => {
        lines.push(line)
        const [address] = /http:\S+\/console\S*/.exec(line) ?? []
        if (address !== undefined) resolve(address)
      })
    }
    child.once('close', () => {
      reject(new Error(lines.join('\n')))
    })
  })
}

/** Leaves a product's page for the Overview, and comes back with `g` and the product's key. */
async function returnByKey(page: Page, key: string): Promise<void> {
  const address = page.url()
  await page.locator('.rail').getByText(`g ${key}`).waitFor()
  await go(page, 'overview')
  await page.keyboard.type(`g${key}`)
  await page.waitForURL(address)
}

browserTest(
  'craton: an event with its proof, projections, and SQL as of a position',
  async (t, page) => {
    const address = await serve(t, 'craton-server', '--bind', cratonAddress)
    const server = `--server=http://${cratonAddress}`
    const file = path.join(temporaryDirectory(t), 'mild.sql')
    writeFileSync(file, migration)
    await run('craton-admin', server, 'migrate', '--migration-file', file)
    await run('craton-admin', server, 'load', quakes, '--type', 'Quake', '--stream', 'net')
    const ask = async (sql: string): Promise<void> => {
      await page.getByLabel('Query').fill(sql)
      await page.keyboard.press('Control+Enter')
    }

    await page.goto(`${address}#/craton`)
    await page.getByText('This text is what was written').waitFor()
    await page.getByText(/Projection mild has stopped.*check constraint/).waitFor()
    await assertReadable(t, page, 'craton')
    await ask('DELETE FROM events')
    await page.locator('.run .bad').waitFor()
    await ask(`SELECT count(*) || ' quakes' FROM events WHERE type = 'Quake'`)
    await page.getByRole('cell', { name: '1707 quakes' }).waitFor()
    await page.getByRole('slider').fill('853')
    await page.getByRole('cell', { name: '853 quakes' }).waitFor()
    await go(page, 'overview')
    await page
      .locator('.reasons li', { hasText: 'Projection mild' })
      .locator('code', { hasText: 'craton-admin' })
      .first()
      .waitFor()

    const query = new URL('clustor/v1/pages/craton/query?about=1&text=SELECT+1', address)
    t.is((await fetch(query)).status, 200)
    t.is((await fetch(query, { headers: { 'sec-fetch-site': 'cross-site' } })).status, 403)
    t.is((await fetch(`${query.href}&position=-1`)).status, 400)
  },
)

test('craton: where the API asks this machine for a key, the console gives no data away and changes nothing', async (t) => {
  const config = path.join(temporaryDirectory(t), 'config.toml')
  const keys = path.join(path.dirname(config), 'keys')
  writeFileSync(keys, '')
  writeFileSync(config, `[auth]\nmode = "api-key"\napi_keys_file = "${keys}"\n`)
  const address = await serve(t, 'craton-server', '--bind', cratonAddress, '--config', config)
  const { href } = new URL('clustor/v1/pages/craton', address)

  t.like(await (await fetch(href)).json(), {
    state: 'Events are not shown here.',
    broad: undefined,
  })
  t.is((await fetch(`${href}/query?about=1&text=SELECT+1`)).status, 404)
  const drain = new URL('clustor/v1/nodes/n1:drain', address)
  t.is((await fetch(drain, { method: 'POST' })).status, 403)
})

browserTest('ceptra: an alert with its evidence, and the replicas compared', async (t, page) => {
  const address = await serve(
    t,
    'ceptra',
    'dev',
    '--nodes',
    '3',
    '--port',
    String(await freePortRange(212)),
  )
  const server = `--server=${new URL(address).origin}`
  await run('ceptra', 'define', 'examples/quakes.yaml', server)
  await run('ceptra', 'load', quakes, server)

  await page.goto(address)
  await returnByKey(page, 'e')

  await page.getByText('evaluated: 3 events').waitFor()
  await page.getByRole('cell', { name: 'us1000cfmu', exact: true }).waitFor()
  await page.getByText('not compared lately').waitFor()
  await run('ceptra', 'digest', server)
  await page.getByText(/^3 of 3 equal at entry \d+$/).waitFor()
  await assertReadable(t, page, 'ceptra')
})

browserTest(
  'ceptra: live values beside their limits, and the panes around the watermark',
  async (t, page) => {
    const address = await serve(
      t,
      'ceptra',
      'dev',
      '--nodes',
      '1',
      '--port',
      String(await freePortRange(12)),
    )
    const { origin } = new URL(address)
    await run('ceptra', 'define', 'examples/security_workflow.yaml', `--server=${origin}`)
    await page.goto(address)

    let count = 0
    const logins = setInterval(() => {
      const data = { user: `user${++count}`, address: '203.0.113.7', outcome: 'DENIED' }
      const body = JSON.stringify({
        specversion: '1.0',
        id: `a-${count}`,
        source: '/auth',
        type: 'auth.login',
        data,
      })
      fetch(`${origin}/append`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
      }).catch(() => undefined)
    }, 100)
    t.teardown(() => clearInterval(logins))

    await page
      .getByRole('row', { name: /203\.0\.113\.7 denied is \d+, its limit 20/ })
      .locator('.over')
      .waitFor()
    await page.locator('.who').getByText('limit 20').waitFor()
    for (const mark of ['.level', '.pane.open', '.pane:not(.open)'])
      await page.locator(mark).last().waitFor()
    t.is(await page.locator('tr:has(.over) td').last().innerText(), '1', 'fired today')
    await assertReadable(t, page, 'ceptra-live')
  },
)

browserTest('caxton: a conversation over time', async (t, page) => {
  const address = await serve(
    t,
    'caxton',
    'dev',
    `--api-port=${caxtonPort}`,
    '--election-timeout=3s',
  )
  await page.goto(address)
  await returnByKey(page, 'x')
  await page.getByRole('row', { name: /^intake .* 0\.0 0\.0$/ }).waitFor()

  await Promise.all([
    run('caxton', 'send', 'intake', '--demo'),
    page.getByRole('row', { name: /^intake \d+ of at most .* (?!0\.0)[\d.]+$/ }).waitFor(),
  ])

  await headline(page, /^5 agents run/)
  await page.locator('.who').getByText('notify').waitFor()
  await assertReadable(t, page, 'caxton')

  const hostile = `'; echo $(id) #`
  await run('caxton', 'send', 'intake', 'a line', '--conversation-id', hostile)
  const command = await page.locator('.do code', { hasText: 'echo' }).innerText()
  const pasted = spawnSync('sh', ['-c', `caxton() { printf %s "$3"; }; ${command}`])
  t.is(pasted.stdout.toString(), hostile)
  await run('caxton', 'agent', 'suspend', 'notify')
  await headline(page, /^4 of 5 agents run/)
})
