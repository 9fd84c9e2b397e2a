import { existsSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { checkMachine, freePortRange, ProcessCluster, until } from 'clustor/testing'
import { chromium } from 'playwright-core'
import { connect } from '../../driver.js'
import { queue } from '../../queue.js'

const main = fileURLToPath(new URL('../../main.js', import.meta.url))
const executablePath = (process.env['PATH'] ?? '')
  .split(path.delimiter)
  .map((directory) => path.join(directory, 'chromium'))
  .find((file) => existsSync(file))
const args = ['--disable-gpu', '--disable-background-networking', '--disable-component-update']

function hasDriver(): boolean {
  try {
    connect(':memory:').close()
    return true
  } catch {
    return false
  }
}

const withDriver = hasDriver() ? test : test.skip
const withBrowser = executablePath === undefined ? test.skip : withDriver

withDriver('the job of a silent worker is retried (needs a SQLite driver)', async (t) => {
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
  'the page goes on while the leader is killed (needs a driver and chromium)',
  async (t) => {
    const cluster = new ProcessCluster(await ProcessCluster.prepare({ owner: t }))
    const port = await freePortRange(16)
    const env = { ...process.env, FIRST_PORT: `${port}`, FIRST_HTTP_PORT: `${port + 13}` }
    // The browser starts first, so that it does not starve the nodes.
    const browser = await chromium.launch({ executablePath: executablePath ?? '', args })
    t.teardown(() => browser.close())
    const page = await browser.newPage()
    page.setDefaultTimeout(90_000)
    const start = async (name: string): Promise<string> => {
      const started = cluster.launch(name, [process.execPath, main, name, cluster.directory], {
        env,
      })
      return (await started.printed(/answers at (.*)\n/))[1] ?? ''
    }
    const urls = await Promise.all(cluster.names.map(start))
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
    await add('after')

    await row(/after done/)
    await row(/broken failed 4/)
    t.is(await page.locator('tbody tr').count(), 3)
  },
)
