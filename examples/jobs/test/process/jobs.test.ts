import { cpSync, existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { Client } from 'clustor/client'
import { checkMachine, freePortRange, ProcessCluster, until } from 'clustor/testing'
import { chromium } from 'playwright-core'
import { queue } from '../../queue.js'

const example = fileURLToPath(new URL('../../..', import.meta.url))
const executablePath = (process.env['PATH'] ?? '')
  .split(path.delimiter)
  .map((directory) => path.join(directory, 'chromium'))
  .find((file) => existsSync(file))
const args = ['--disable-gpu', '--disable-background-networking', '--disable-component-update']

/** A copy of the example with an edited command, and a migration that rebuilds its table. */
function nextVersion(root: string): string {
  for (const name of ['dist', 'drizzle', 'page.html', 'package.json']) {
    cpSync(path.join(example, name), path.join(root, name), { recursive: true })
  }
  symlinkSync(path.join(example, '../../node_modules'), path.join(root, 'node_modules'))
  cpSync(path.join(example, 'test/0001_rebuild.sql'), path.join(root, 'drizzle/0001_rebuild.sql'))
  const file = path.join(root, 'dist/queue.js')
  writeFileSync(
    file,
    readFileSync(file, 'utf8').replace('{ name }', '{ name: name.toUpperCase() }'),
  )
  return root
}

const withBrowser = executablePath === undefined ? test.skip : test

test('the job of a silent worker is retried', async (t) => {
  await checkMachine(queue, async (machine) => {
    const { commands, queries } = machine
    const id = await commands.add('report')
    await commands.claim('silent')

    machine.advanceTime(5_500)
    await commands.claim('second')
    await commands.finish({ id, attempt: 1 })
    t.like(await queries.newest(), [{ state: 'running', attempt: 2, worker: 'second' }])

    await commands.finish({ id, attempt: 2 })
    machine.advanceTime(60_000)
    t.like(await queries.newest(), [{ state: 'done', attempt: 2 }])
  })
})

withBrowser(
  'the page goes on while the leader is killed and a new version is deployed (needs chromium)',
  async (t) => {
    const cluster = new ProcessCluster(await ProcessCluster.prepare({ owner: t }))
    const port = await freePortRange(16)
    const env = { ...process.env, FIRST_PORT: `${port}`, FIRST_HTTP_PORT: `${port + 13}` }
    // The browser starts first, so that it does not starve the nodes.
    const browser = await chromium.launch({ executablePath: executablePath ?? '', args })
    t.teardown(() => browser.close())
    const page = await browser.newPage()
    page.setDefaultTimeout(90_000)
    const start = async (name: string, root = example): Promise<string> => {
      const main = path.join(root, 'dist/main.js')
      const started = cluster.launch(name, [process.execPath, main, name, cluster.directory], {
        env,
      })
      return (await started.printed(/answers at (.*)\n/))[1] ?? ''
    }
    const edited = nextVersion(cluster.path('next'))
    const urls = await Promise.all(cluster.names.map((name) => start(name)))
    const leader = await until(() => {
      const printed = cluster.names.map((name) => cluster.process(name).stdout).join('')
      const terms = [...printed.matchAll(/(\w+) leads in term (\d+)/g)]
      return terms.sort((a, b) => Number(b[2]) - Number(a[2]))[0]?.[1]
    })
    const add = async (name: string): Promise<void> => {
      await page.getByLabel('Name').fill(name)
      await page.getByRole('button', { name: 'Add' }).click()
    }
    const row = (name: RegExp) => page.getByRole('row', { name }).waitFor()
    await page.goto(urls[cluster.names.findIndex((name) => name !== leader)] ?? '')

    await add('before')
    await row(/before done/)
    await add('broken')
    await row(/broken/)
    await cluster.kill(leader)
    await Promise.all([start(leader, edited), add('during')])
    await row(/during done/i)
    await using client = await Client.connect({ endpoints: [`127.0.0.1:${port + 10}`] })
    await row(/broken failed 4/)
    await until(async () => {
      await client.cluster.transferLeadership({ partition: 'jobs', to: leader })
      const { commands, queries } = await client.machine('jobs', queue)
      await commands.add('after')
      return (await queries.newest())[0]?.name === 'AFTER'
    })

    await row(/AFTER done/)
    t.is(await page.getByRole('row', { name: /before done|during done|broken failed/i }).count(), 3)
    t.is(await (await client.machine('jobs', queue)).version(), 2)
  },
)
