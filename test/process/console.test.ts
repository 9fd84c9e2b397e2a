import { readdirSync } from 'node:fs'
import test from 'ava'
import type { PageCount, PageFacts } from '../../src/admin.js'
import { TestCluster } from '../../src/testing.js'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'
import { defineNotes, init } from '../sqlite/fixtures/notes.js'
import { browserTest } from '../support/browser.js'
import { quakeReceipt } from '../support/receipt-fixture.js'

/** Bytes of the page and its files without compression. */
const loadedBytes = `performance.getEntries().filter(({ name }) => name.includes('/console')).reduce((sum, each) => sum + each.decodedBodySize, 0)`

browserTest(
  'the Overview loads less than 80 KB uncompressed; the console shows the page of a product, and checks a proof on it',
  async (t, page) => {
    const cluster = await LoopbackCluster.create(['n1'])
    t.teardown(() => cluster.remove())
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
    await page.goto(`http://${node.admin?.addresses[0] ?? ''}/console`)
    await page.getByRole('link', { name: 'quakes' }).waitFor()
    t.is(await page.getByTitle('new events').innerText(), '2')
    const bytes = await page.evaluate<number>(loadedBytes)
    t.true(bytes > 0 && bytes < 80_000, `${bytes} bytes`)

    await page.keyboard.press('g')
    await page.keyboard.press('q')
    await page.getByRole('heading', { name: 'Event five is here.' }).waitFor()
    await page.getByText('This text is what was written').waitFor()
    await page.getByRole('button', { name: 'Change one digit' }).click()
    await page.getByText('This is not what was written').waitFor()
    await page.getByRole('link', { name: 'six' }).click()
    await page.getByRole('heading', { name: 'Event 6 is here.' }).waitFor()
    await page.route('**/pages/quakes?*', (route) => route.abort())
    await page.getByRole('heading', { name: 'This page is out of date.' }).waitFor()
    await page.evaluate(`location.hash = '#/nothing'`)
    await page.getByText('there is no page nothing').waitFor()
  },
)

browserTest(
  'the page of a database shows its calls, tables and migrations, and their names stay text',
  async (t, page) => {
    const app = defineNotes('', [init, { name: '<b>2</b>', sql: 'CREATE TABLE "<i>tags</i>" (a)' }])
    const admin = { listen: '127.0.0.1:0' }
    const cluster = await TestCluster.start({ machines: { app }, admin })
    t.teardown(() => cluster.remove())
    const node = cluster.node('n1')
    const { commands, queries } = await node.replicate('default', app)
    await commands.add('a')
    await queries.column("SELECT count(*) FROM notes WHERE text LIKE '%secret%'")
    await t.throwsAsync(commands.exec('DELETE FROM missing'))

    await page.goto(`http://${node.admin?.addresses[0] ?? ''}/console#/partition/default`)

    for (const text of [
      'slowest: SELECT count(*) FROM notes WHERE text LIKE ?',
      '✕ no such table: missing',
      '<i>tags</i>',
      '<b>2</b>',
    ])
      await page.getByText(text, { exact: true }).waitFor()
    t.regex(
      await page.getByRole('row', { name: 'command exec ✕' }).innerText(),
      /missing\s+1\s+1\s/,
    )
  },
  (title, body) => test(title, body),
)

test('everything that a browser can load of the console is less than 80 KB as a node sends it', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.start('n1', { admin: { listen: '127.0.0.1:0' } })
  const address = cluster.node('n1').admin?.addresses[0] ?? ''
  let [sent, plain] = [0, 0]

  for (const name of readdirSync(new URL('../../console', import.meta.url))) {
    const answer = await fetch(`http://${address}/console/${name}`)
    const { byteLength } = await answer.arrayBuffer()
    t.is(answer.ok, !/\.(gz|txt)$/.test(name), name)
    if (!answer.ok) continue
    sent += Number(answer.headers.get('content-length') ?? NaN)
    plain += byteLength
  }

  t.log(`${sent} bytes sent, ${plain} uncompressed`)
  t.true(sent > 0 && sent < 80_000)
})
