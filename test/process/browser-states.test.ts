import path from 'node:path'
import anyTest from 'ava'
import type { ExecutionContext, TestFn } from 'ava'
import { chromium } from 'playwright-core'
import type { Browser, Page } from 'playwright-core'

import { Client } from '../../src/client.js'
import { createAuthority, issueCertificate } from '../../src/security.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'
import { findProgram } from '../support/find-program.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { DevCluster } from '../cluster/command.js'
import { ClusterProcesses } from '../cluster/cluster-processes.js'

// What browser-checks.test.ts shows with made-up facts is brought about here: the console has to tell it by itself.
const test = anyTest as TestFn<{ browser: Browser }>
const chromiumPath = findProgram('chromium')
const admin = { listen: '127.0.0.1:0' }
/** Time to see the first page before it ends. */
const certificateMs = 8_000

if (chromiumPath === null) {
  test('the states of the console are not brought about: there is no chromium here', (t) => {
    t.log('apt-get install chromium')
    t.pass()
  })
} else {
  test.before(async (t) => {
    const args = ['--disable-gpu', '--disable-background-networking', '--disable-component-update']
    t.context = { browser: await chromium.launch({ executablePath: chromiumPath, args }) }
  })
  test.after.always((t) => t.context.browser.close())

  const open = async (browser: Browser, address = ''): Promise<Page> => {
    const page = await browser.newPage({ viewport: { width: 1_440, height: 900 } })
    await page.goto(`http://${address}/console`)
    return page
  }
  const headline = (page: Page, name: string): Promise<void> =>
    page.getByRole('heading', { name, exact: true }).waitFor()
  /** The reason with that text, as it stands in the list, with the command that helps. */
  const reason = (page: Page, text: RegExp, command: string): Promise<void> =>
    page.locator('.reasons .now', { hasText: text }).filter({ hasText: command }).first().waitFor()
  const over = (page: Page, text: RegExp): Promise<void> =>
    page.locator('.reasons .over', { hasText: text }).first().waitFor()

  test('the first start has something to try', async (t) => {
    const cluster = await DevCluster.start()
    t.teardown(() => cluster.interrupt())
    const page = await open(t.context.browser, cluster.ready.nodes[0]?.admin)

    await headline(page, 'default takes writes.')
    await page.getByText('an example: nobody writes now').waitFor()
    t.is(await page.locator('.try .do').count(), 3)
    await page.close()
  })

  test('when two of three nodes are killed nothing takes writes, until one is back', async (t) => {
    const cluster = await ClusterProcesses.start(temporaryDirectory(t), { admin })
    t.teardown(() => cluster.killAll())
    const page = await open(t.context.browser, await consoleOf(cluster.endpoint('n1')))
    await headline(page, 'default takes writes.')

    await Promise.all([cluster.kill('n2'), cluster.kill('n3')])

    await headline(page, 'Nothing takes writes.')
    await reason(page, /n1 knows no leader of default/, 'clustor status')
    await reason(page, /n1 does not reach n2/, 'clustor start')
    await cluster.startNode('n2')
    await headline(page, 'default takes writes.')
    await over(page, /n1 knows no leader of default/)
    await page.close()
    t.pass()
  })

  test('a full disk is told with the node whose it is, and is over when there is space', async (t) => {
    const disk = SmallDisk.mount(path.join(temporaryDirectory(t), 'disk'))
    if (disk === null) {
      t.log('mounting is not possible here; browser-checks.test.ts has a made-up full disk')
      t.pass()
      return
    }
    t.teardown(() => {
      disk.unmount()
    })
    const cluster = await LoopbackCluster.create()
    t.teardown(() => cluster.remove())
    const small = { dataDir: path.join(disk.directory, 'n2'), unsafeFileSystem: true }
    const starts = { n1: { admin }, n2: small, n3: {} }
    await Promise.all(Object.entries(starts).map(([name, more]) => cluster.start(name, more)))
    const page = await open(t.context.browser, cluster.node('n1').admin?.addresses[0])
    await headline(page, 'default takes writes.')

    disk.fill()
    await writeMuch(t, cluster)

    await reason(page, /default takes no writes on n2/, 'clustor log compact')
    await page.getByText('refuses', { exact: true }).first().waitFor()
    await headline(page, 'default takes writes.')
    disk.free()
    await over(page, /default takes no writes on n2/)
    await page.close()
    t.pass()
  })

  test('a certificate that has ended is told, and is over when there is another one', async (t) => {
    const directory = temporaryDirectory(t)
    const [ca, identity] = [path.join(directory, 'ca'), path.join(directory, 'n1')]
    const issue = (validMs: number) =>
      issueCertificate(ca, identity, {
        identity: { cluster: 'test', kind: 'node', name: 'n1', tenant: null },
        hosts: [],
        validMs,
      })
    await createAuthority(ca, { cluster: 'test', days: 1 })
    await issue(certificateMs)
    const cluster = await LoopbackCluster.create(['n1'])
    t.teardown(() => cluster.remove())
    await cluster.start('n1', { identity, admin })
    const page = await open(t.context.browser, cluster.node('n1').admin?.addresses[0])

    await reason(page, /The certificate of n1 has ended/, 'clustor security issue')
    await issue(30 * 86_400_000)
    await over(page, /The certificate of n1 has ended/)
    await page.close()
    t.pass()
  })
}

/** Where a node shows its console. */
async function consoleOf(endpoint: string): Promise<string | undefined> {
  const client = await Client.connect({ endpoints: [endpoint] })
  try {
    const { adminListen } = (await client.status()) as { readonly adminListen: readonly string[] }
    return adminListen[0]
  } finally {
    await client.close()
  }
}

/** More than the segments that a node has in reserve. */
async function writeMuch(t: ExecutionContext, cluster: LoopbackCluster): Promise<void> {
  const client = await Client.connect({ endpoints: cluster.clientAddresses })
  t.teardown(() => client.close())
  const state = client.keyValue('default')
  for (let at = 0; at < 12; at++) await state.put(`big${at}`, Buffer.alloc(500_000, at))
}
