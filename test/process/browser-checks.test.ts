import type { ExecutionContext } from 'ava'
import type { Page } from 'playwright-core'

import type { ClusterFacts } from '../../src/console/facts.js'
import { LoopbackCluster, machines, putCommand } from '../cluster/loopback-cluster.js'
import { assertReadable, browserTest, go } from '../support/browser.js'
import { ConsoleStage, crowded, harbor, sampleStates } from '../support/console-stage.js'

// Made-up facts stand for a cluster larger than a test can run; browser-states.test.ts brings the states about on live ones.
const places = ['overview', 'partition/orders', 'operations', 'craton']

/** The boxes of everything that shows no value. */
const boxesOf = (selector: string): string => `[...document.querySelectorAll('${selector}')]
  .filter((element) => !element.closest('[data-v], svg, .field, .bar, .spark'))
  .map((element) => { const { x, y, width, height } = element.getBoundingClientRect(); return [element.tagName, x, y, width, height].join(' ') })`
const hiddenHeight = 'document.documentElement.scrollHeight - document.documentElement.clientHeight'

async function open(t: ExecutionContext, page: Page, facts: ClusterFacts): Promise<ConsoleStage> {
  const stage = await ConsoleStage.open(facts)
  t.teardown(() => {
    stage.close()
  })
  await page.goto(stage.url)
  await page.locator('main h1').first().waitFor()
  return stage
}

/** Five nodes that are written to, with a reason and the page of a product. */
async function openLive(t: ExecutionContext, page: Page): Promise<void> {
  const cluster = await LoopbackCluster.create(['n1', 'n2', 'n3', 'n4', 'n5'])
  t.teardown(() => cluster.remove())
  const calm = { electionTimeoutMsMin: 3_000, electionTimeoutMsMax: 4_000, slowMs: 60_000 }
  await cluster.startAll({ ...calm, machines, admin: { listen: '127.0.0.1:0' } })
  const node = cluster.node('n1')
  node.pages.add({ name: 'craton', key: 'c' }, () => ({ state: 'No events.' }))
  node.why.add('shop', () => [
    { code: 'empty', subject: 'shelf', sentence: 'A shelf is empty.', help: '`clustor status`' },
  ])
  const leader = await cluster.leader()
  const load = setInterval(() => {
    leader.propose(putCommand('a', 'b')).catch(() => undefined)
  }, 100)
  t.teardown(() => clearInterval(load))
  await page.goto(`http://${node.admin?.addresses[0] ?? ''}/console`)
  await page.locator('.stages canvas').first().waitFor()
}

browserTest(
  'a live cluster fits the wall, and its pictures keep their places for 70 updates',
  async (t, page) => {
    await openLive(t, page)
    await page.setViewportSize({ width: 1_920, height: 1_080 })
    await page.keyboard.press('w')
    t.true((await page.evaluate<number>(hiddenHeight)) <= 0)
    await page.keyboard.press('w')
    // A busy machine adds reasons of its own to the other column.
    const before = await page.evaluate<string[]>(boxesOf('.broad *'))

    for (let update = 0; update < 70; update++) {
      const shown = await page.locator('.live').innerText()
      await page.locator('.live', { hasNotText: shown }).waitFor()
    }

    t.deepEqual(await page.evaluate<string[]>(boxesOf('.broad *')), before)
  },
)

for (const [name, facts] of Object.entries(sampleStates)) {
  browserTest(`${name}: every page can be read`, async (t, page) => {
    await open(t, page, facts)
    for (const place of places) {
      await go(page, place)
      await assertReadable(t, page, `made-up-${name}-${place}`.replaceAll(/\W/g, '-'))
    }
  })
}

browserTest(
  'after 70 updates everything that is no value stands where it stood',
  async (t, page) => {
    const stage = await open(t, page, harbor())
    const before = await page.evaluate<string[]>(boxesOf('main *, .rail *'))

    for (let beat = 1; beat <= 70; beat++) stage.show(harbor(beat % 60))
    await page.locator('.live').getByText('14:32:10').waitFor()
    stage.show(harbor(11))
    await page.locator('.live').getByText('14:32:11').waitFor()

    const after = await page.evaluate<string[]>(boxesOf('main *, .rail *'))
    t.deepEqual(
      after.filter((box, at) => box !== before[at]),
      [],
    )
  },
)

browserTest(
  'on the wall there is nothing to scroll, however much there is to tell',
  async (t, page) => {
    await open(t, page, crowded())
    await page.setViewportSize({ width: 1_920, height: 1_080 })
    await page.keyboard.press('w')

    const more = await page.evaluate<number>(hiddenHeight)

    t.true(more <= 0, `${more} pixels`)
  },
)

browserTest(
  'on the wall, many reasons of one kind do not hide a newer one of another',
  async (t, page) => {
    const reasons = ['slow', 'slow', 'slow', 'slow', 'gone'].map((code, at) => ({
      ...crowded().reasons[0]!,
      id: String(at),
      code,
      sentence: `It is ${code}.`,
      canWait: false,
      sinceMs: at,
    }))
    await open(t, page, { ...harbor(), reasons })

    await page.keyboard.press('w')

    await page.getByText('4 of 5').waitFor()
    t.is(await page.locator('.reasons').getByText('It is gone.').count(), 1)
  },
)

browserTest(
  'a wall loads the console of a new version by itself, and stays a wall',
  async (t, page) => {
    const stage = await open(t, page, harbor())
    await page.keyboard.press('w')
    const loaded = page.waitForEvent('load')

    stage.show({
      ...harbor(),
      nodes: harbor().nodes.map((node) => ({ ...node, version: '1.5.0' })),
    })

    await loaded
    await page.locator('[data-wall] .matrix').getByText('1.5.0').first().waitFor()
  },
)

browserTest('a wall does not call a time calm in which it heard nothing', async (t, page) => {
  const stage = await open(t, page, harbor())
  await page.getByText('None since 14:32:00.').waitFor()

  stage.fallSilent()
  await page.locator('[data-stale]').waitFor()
  stage.show(harbor(30))

  await page.getByText('None since 14:32:30.').waitFor()
})

browserTest('the memory of a wall stops growing once its charts are full', async (t, page) => {
  const stage = await open(t, page, harbor())
  const session = await page.context().newCDPSession(page)
  let minute = 0
  const heapAfter = async (updates: number): Promise<number> => {
    for (const end = minute + updates; minute < end; minute++) {
      const { reasons, operations } = crowded(minute)
      stage.show({
        ...harbor(60 * minute),
        reasons: reasons.slice(0, 2),
        operations,
        cluster: `c${minute}`,
      })
      if (minute % 50 === 49) await page.getByText(`c${minute}`, { exact: true }).waitFor()
    }
    await session.send('HeapProfiler.collectGarbage')
    return (await session.send('Runtime.getHeapUsage')).usedSize
  }

  const full = await heapAfter(1_000)
  const grown = (await heapAfter(1_000)) - full

  t.log(`${full} bytes, then ${grown} more`)
  t.true(grown < 500_000)
})

browserTest(
  'markup in a name stays text, and a broken link still opens the console',
  async (t, page) => {
    const markup = '<img src=x onerror=alert(1)>'
    const facts = JSON.stringify(sampleStates['a node is gone']).replaceAll(/n5|carts/g, markup)
    const stage = await open(t, page, JSON.parse(facts) as ClusterFacts)

    await page.getByText(`does not reach ${markup}`).waitFor()
    t.is(await page.locator('img').count(), 0)
    await page.goto(`${stage.url}?again#/partition/50%`)
    await page.getByText('No node lists 50%.').waitFor()
  },
)

browserTest(
  'each key does what the list of keys says, and a change of page puts the focus on its headline',
  async (t, page) => {
    await openLive(t, page)
    const root = (name: string) =>
      page.evaluate<string | null>(`document.documentElement.getAttribute('${name}')`)
    const places = { o: 'overview', p: 'partition/default', r: 'operations', c: 'craton' }
    for (const [key, place] of Object.entries(places).toReversed()) {
      await page.keyboard.press('g')
      await page.keyboard.press(key)
      await page.locator('main h1:focus').waitFor()
      t.is(new URL(page.url()).hash, `#/${place}`)
    }
    const theme = await root('data-theme')
    await page.keyboard.press('t')
    t.not(await root('data-theme'), theme)
    for (const [key, attribute] of [
      ['w', 'data-wall'],
      ['p', 'data-held'],
    ] as const) {
      await page.keyboard.press(key)
      t.is(await root(attribute), '')
      await page.keyboard.press(key)
      t.is(await root(attribute), null)
    }
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    await page.keyboard.press('y')
    await page.getByText('copied').waitFor()
    t.is(
      await page.evaluate<string>('navigator.clipboard.readText()'),
      await page.locator('.do code').first().innerText(),
    )
    await page.keyboard.press('j')
    t.true(
      await page.evaluate<boolean>(
        `document.activeElement.matches('main a, main button, main select')`,
      ),
    )
    const focused = () => page.locator(':focus').boundingBox()
    const first = await focused()
    await page.keyboard.press('j')
    t.notDeepEqual(await focused(), first)
    await page.keyboard.press('k')
    t.is(await page.locator('main a').first().and(page.locator(':focus')).count(), 1)
    await page.keyboard.press('/')
    await page.keyboard.type('default')
    await page.keyboard.press('Enter')
    await page.waitForURL(/#\/partition\/default$/)
    await page.keyboard.press('?')
    await page.getByText('pause', { exact: true }).last().waitFor()
    await page.keyboard.press('Escape')
    t.is(await page.locator('dialog').count(), 0)
  },
)

browserTest('the page of a product says when writes are not taken', async (t, page) => {
  await open(t, page, sampleStates['no leader'] as ClusterFacts)

  await go(page, 'craton')

  t.regex(await page.locator('.say').innerText(), /reject writes/)
})

browserTest('who wants no motion gets none', async (t, page) => {
  const animation = `getComputedStyle(document.querySelector('.hero .field')).animationName`
  await openLive(t, page)

  t.is(await page.evaluate<string>(animation), 'none')
  t.is(await page.evaluate<number>('document.getAnimations().length'), 0)
  await page.emulateMedia({ reducedMotion: 'no-preference' })
  t.is(await page.evaluate<string>(animation), 'drawn')
})
