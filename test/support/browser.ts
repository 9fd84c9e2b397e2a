import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { chromium } from 'playwright-core'
import type { Browser, Page } from 'playwright-core'
import { clustor } from '../cluster/command.js'
import { findProgram } from './find-program.js'
import { testNeeding } from './needs.js'
import type { Declare } from './needs.js'

const executablePath = findProgram('chromium') ?? ''
const args = ['--disable-gpu', '--disable-background-networking', '--disable-component-update']
const viewport = { width: 1_440, height: 900 }
let browser: Promise<Browser> | undefined

test.after.always(async () => (await browser)?.close())

/** A test with a page of Chromium. It also fails when a script throws, or a request leaves the page's origin.
 *  @param declare is for a test that needs more than a browser, such as `mountingTest`. */
export function browserTest(
  title: string,
  run: (t: ExecutionContext, page: Page) => Promise<void>,
  declare?: Declare,
): void {
  const inPage = async (t: ExecutionContext): Promise<void> => {
    browser ??= chromium.launch({ executablePath, args })
    const page = await (await browser).newPage({ viewport, reducedMotion: 'reduce' })
    t.teardown(() => page.close())
    page.setDefaultTimeout(90_000)
    const errors: string[] = []
    const origins = new Set<string>()
    page.on('pageerror', ({ message }) => errors.push(message))
    page.on('console', (message) => {
      if (message.text().includes('Content Security Policy')) errors.push(message.text())
    })
    page.on('request', (request) => origins.add(new URL(request.url()).origin))

    await run(t, page)

    t.deepEqual(errors, [])
    origins.delete(new URL(page.url()).origin)
    t.deepEqual([...origins], [])
  }
  testNeeding('chromium on the PATH', executablePath !== '', title, inPage, declare)
}

export const headline = (page: Page, name: string | RegExp): Promise<void> =>
  page.getByRole('heading', { name, exact: true }).waitFor()

/** Goes to another page of the console, which is there when its headline has the focus. */
export async function go(page: Page, place: string): Promise<void> {
  await page.evaluate(`document.activeElement.blur(); location.hash = '#/${place}'`)
  await page.locator('main h1:focus').waitFor()
}

/** Nothing to scroll sideways from 360 to 2,560 pixels, and everything can be read in light and dark.
 *  @param name of the pictures that are kept where the variable CONSOLE_PICTURES names a folder. */
export async function assertReadable(t: ExecutionContext, page: Page, name: string): Promise<void> {
  const folder = process.env['CONSOLE_PICTURES']
  const keep = async (variant: string): Promise<void> => {
    if (folder !== undefined)
      await page.screenshot({ path: path.join(folder, `${name}-${variant}.png`), fullPage: true })
  }
  for (const theme of ['dark', 'light']) {
    await page.evaluate(`document.documentElement.dataset.theme = '${theme}'`)
    await keep(theme)
    t.deepEqual(await page.evaluate<string[]>(findUnreadable), [], `${name}, ${theme}`)
  }
  for (const width of [360, 760, 1_100, 2_560, viewport.width]) {
    await page.setViewportSize({ ...viewport, width })
    if (width === 360) await keep('narrow')
    t.is(await page.evaluate<number>(isWide), 0, `${name} is too wide at ${width} pixels`)
  }
}

/** What is too pale or too small to read, and what has the colour of ink although it can be clicked. Runs in the browser. */
const findUnreadable = `(() => {
  const canvas = document.createElement('canvas').getContext('2d', { willReadFrequently: true })
  const rgb = (color) => {
    canvas.clearRect(0, 0, 1, 1)
    canvas.fillStyle = color
    canvas.fillRect(0, 0, 1, 1)
    return [...canvas.getImageData(0, 0, 1, 1).data]
  }
  const light = ([r, g, b]) => [r, g, b]
    .map((value) => value / 255)
    .map((value) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4))
    .reduce((sum, value, at) => sum + value * [0.2126, 0.7152, 0.0722][at], 0)
  const behind = (element) => {
    for (let each = element; each; each = each.parentElement) {
      const color = rgb(getComputedStyle(each).backgroundColor)
      if (color[3] > 250) return color
    }
    return [255, 255, 255, 255]
  }
  const found = []
  // A stale console has no ink: it has turned to pencil.
  const ink = !document.documentElement.hasAttribute('data-stale') && rgb(getComputedStyle(document.documentElement).getPropertyValue('--ink')).join()
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
  while (walker.nextNode()) {
    const element = walker.currentNode.parentElement
    const text = walker.currentNode.textContent.trim()
    if (text === '' || !element.checkVisibility() || element.closest('svg, script, noscript')) continue
    const style = getComputedStyle(element)
    const [a, b] = [light(rgb(style.color)), light(behind(element))]
    const contrast = (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05)
    if (contrast < 4.5) found.push(text + ': contrast ' + contrast.toFixed(1))
    if (parseFloat(style.fontSize) < 11) found.push(text + ': ' + style.fontSize)
    if (element.closest('a, button') && rgb(style.color).join() === ink) found.push(text + ': ink')
  }
  for (const bad of document.querySelectorAll('.bad')) if (!bad.textContent.trim()) found.push('an empty .bad')
  return found
})()`

/** Each reason on the page has a command, alone or within the steps of a recovery, and its `--help` exits 0. */
export async function assertCommandsHelp(t: ExecutionContext, page: Page): Promise<void> {
  const commands = await page.evaluate<string[][]>(
    `[...document.querySelectorAll('.reasons > :not(.over, .none), .try > li')].map((item) => [...item.querySelectorAll('.do code, .help:last-child code')].map((code) => code.textContent))`,
  )
  t.true(commands.length > 0 && commands.every(({ length }) => length > 0))
  for (const command of new Set(commands.flat())) {
    const words = command.replace(/^(npx )?clustor /, '').split(' ')
    const { code, stdout } = await clustor([...words, '--help'])
    t.is(code, 0, command)
    // An unknown command would get the help of the whole program.
    t.true(stdout.startsWith(`Usage: clustor ${words[0] ?? ''}`), command)
  }
}

const isWide = `document.documentElement.scrollWidth - document.documentElement.clientWidth`
