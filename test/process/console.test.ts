import { readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { chromium } from 'playwright-core'
import type { Browser, Page } from 'playwright-core'
import type { PageCount, PageFacts } from '../../src/admin.js'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'
import { findProgram } from '../support/find-program.js'
import { quakeReceipt } from '../support/receipt-fixture.js'
import { DevCluster } from '../cluster/command.js'

const chromiumPath = findProgram('chromium')
const bundle = fileURLToPath(new URL('../../console', import.meta.url))

const openBrowser = (executablePath: string): Promise<Browser> =>
  chromium.launch({
    executablePath,
    args: ['--disable-gpu', '--disable-background-networking', '--disable-component-update'],
  })

/** The text of the page as somebody reads it. */
const textOf = (page: Page): Promise<string> => page.locator('main').innerText()

test('what the console loads is below 80 KB', (t) => {
  const bytes = readdirSync(bundle).reduce(
    (sum, name) => sum + statSync(path.join(bundle, name)).size,
    0,
  )

  t.true(bytes < 80_000, `${bytes} bytes`)
})

if (chromiumPath === null) {
  test('the console in a browser is not tested: there is no chromium here', (t) => {
    t.log('apt-get install chromium')
    t.pass()
  })
} else {
  test('one look says whether writes are safe, and a stopped node is seen', async (t) => {
    const cluster = await DevCluster.start()
    const browser = await openBrowser(chromiumPath)
    t.teardown(async () => {
      await browser.close()
      await cluster.interrupt()
    })
    const [first, second] = cluster.ready.nodes
    if (first === undefined || second === undefined) throw new Error('three nodes run')
    const origin = `http://${first.admin}`
    const page = await browser.newPage()
    const wrong: string[] = []
    page.on('pageerror', (error) => wrong.push(error.message))
    page.on('request', (request) => {
      if (!request.url().startsWith(origin)) wrong.push(request.url())
    })
    await page.goto(`${origin}/console`)
    await page.getByRole('heading', { name: 'default takes writes.' }).waitFor()
    const paintMs = await page.evaluate<number>(
      `performance.getEntriesByName('first-contentful-paint')[0].startTime`,
    )
    t.log(`first paint after ${Math.round(paintMs)} ms`)

    for (const width of [360, 1_100, 2_560]) {
      await page.setViewportSize({ width, height: 900 })
      const [scroll, client] = await page.evaluate<[number, number]>(
        'const { documentElement: d } = document; [d.scrollWidth, d.clientWidth]',
      )
      t.is(scroll, client, `nothing to scroll sideways at ${width} pixels`)
    }
    await page.keyboard.press('g')
    await page.keyboard.press('p')
    await page.getByRole('heading', { name: 'Members' }).waitFor()
    await page.keyboard.press('g')
    await page.keyboard.press('o')

    process.kill(second.pid, 'SIGKILL')
    await page.getByText('no answer', { exact: true }).first().waitFor()
    t.regex(await textOf(page), /no answer since/)
    process.kill(first.pid, 'SIGKILL')
    await page.getByText(/has not answered this console for/).waitFor()
    t.deepEqual(wrong, [])
  })

  test('a product adds a page, and a proof on it is checked by the browser', async (t) => {
    const cluster = await LoopbackCluster.create(['n1'])
    const browser = await openBrowser(chromiumPath)
    t.teardown(async () => {
      await browser.close()
      await cluster.remove()
    })
    await cluster.start('n1', { admin: { listen: '127.0.0.1:0' } })
    const node = cluster.node('n1')
    const open = (): PageCount => ({ count: 2, of: 'new events' })
    const show = (about: string): PageFacts => ({
      state: `Event ${about || 'five'} is here.`,
      broad: [
        {
          title: 'Events',
          table: { head: ['event'], rows: [{ cells: [{ text: 'six', about: '6' }] }] },
        },
      ],
      narrow: [{ title: 'One of them', receipt: quakeReceipt }],
    })
    node.pages.add({ name: 'quakes', key: 'q' }, show, open)
    const page = await browser.newPage()
    await page.goto(`http://${node.admin?.addresses[0] ?? ''}/console`)
    await page.getByRole('link', { name: 'quakes' }).waitFor()
    t.is(await page.getByTitle('new events').innerText(), '2')

    await page.keyboard.press('g')
    await page.keyboard.press('q')
    await page.getByRole('heading', { name: 'Event five is here.' }).waitFor()
    await page.getByText('This text is what was written').waitFor()
    await page.getByRole('button', { name: 'Change one digit' }).click()
    await page.getByText('This is not what was written').waitFor()
    await page.getByRole('link', { name: 'six' }).click()
    await page.getByRole('heading', { name: 'Event 6 is here.' }).waitFor()
    t.pass()
  })
}
