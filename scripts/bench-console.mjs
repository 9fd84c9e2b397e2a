// npm run bench:console -- [--tls] [--partitions 7] [--seconds 10]: what the console costs. Three node processes are left alone and watched
// in turn; the difference in processor time is the console's. Then Chromium loads the page with an empty cache.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { chromium } from 'playwright-core'
import { median } from '../dist/bench/cluster/statistics.js'
import { findProgram } from '../dist/test/support/find-program.js'
import { packageRoot } from './steps.mjs'

const { values: flags } = parseArgs({
  options: {
    tls: { type: 'boolean', default: false },
    partitions: { type: 'string', default: '7' },
    seconds: { type: 'string', default: '10' },
  },
})
const rounds = 3
/** Runs in the page: a timer that is set in an animation frame fires when that frame has been drawn. */
const markContent = `new MutationObserver((_, observer) => {
  if (document.querySelector('.matrix') === null) return
  observer.disconnect()
  requestAnimationFrame(() => setTimeout(() => performance.mark('cluster-shown')))
}).observe(document, { childList: true, subtree: true })`
const main = path.join(packageRoot, 'dist/src/cli/main.js')
const cwd = mkdtempSync(path.join(packageRoot, 'build', 'bench-console-'))
const numbers = [1, 2, 3]
const origin = 'http://127.0.0.1:19641'
const clustor = (line) => execFileSync(process.execPath, [main, ...line.split(' ')], { cwd })

if (flags.tls) clustor('security init-ca --cluster bench --out ca')
const nodes = numbers.map(start)
try {
  await Promise.all(nodes.map(({ stdout }) => once(stdout, 'data')))
  for (let at = 1; at < Number(flags.partitions); at++)
    clustor(`partitions create p${at} --data-dir n1`)
  await measureLoading()
  await measureWatching()
} finally {
  const running = nodes.filter((node) => node.kill('SIGKILL'))
  await Promise.all(running.map((node) => once(node, 'exit')))
  rmSync(cwd, { recursive: true, force: true })
}

function start(n) {
  if (flags.tls) clustor(`security issue --ca ca --as node/n${n} --out id${n}`)
  const members = numbers.map((each) => `n${each}=127.0.0.1:1962${each}/127.0.0.1:1963${each}`)
  const words = [
    'start',
    '--json',
    '--cluster=bench',
    `--node-id=n${n}`,
    `--data-dir=n${n}`,
    `--members=${members.join(',')}`,
    `--admin-listen=127.0.0.1:1964${n}`,
    '--segment-bytes=1MiB',
    ...(flags.tls ? [`--identity=id${n}`] : []),
  ]
  return spawn(process.execPath, [main, ...words], { cwd, stdio: ['ignore', 'pipe', 'ignore'] })
}

async function measureLoading() {
  const browser = await chromium.launch({
    executablePath: findProgram('chromium') ?? 'chromium',
    args: ['--disable-gpu', '--disable-background-networking'],
  })
  const loads = []
  for (let round = 0; round < 9; round++) {
    const page = await browser.newPage()
    await page.addInitScript(markContent)
    await page.goto(`${origin}/console`)
    // Looking for an element puts a large script into the page, which would be measured with it.
    await delay(1_000)
    await page.locator('.matrix').waitFor()
    loads.push(await page.evaluate(() => performance.getEntries().map((each) => each.toJSON())))
    await page.close()
  }
  await browser.close()
  const files = loads[0].filter(({ name }) => name.includes('/console'))
  const sum = (field) => files.reduce((bytes, file) => bytes + file[field], 0)
  console.log(`${sum('transferSize')} bytes sent, ${sum('decodedBodySize')} uncompressed`)
  for (const moment of ['first-contentful-paint', 'cluster-shown']) {
    const timesMs = loads.map((entries) =>
      Math.round(entries.find(({ name }) => name === moment).startTime),
    )
    console.log(`${moment}: ${median(timesMs)} ms, the median of ${timesMs.join(', ')}`)
  }
}

async function measureWatching() {
  const costs = []
  for (let round = 0; round < rounds; round++) {
    const alone = await percentOfCore()
    const closed = new AbortController()
    const { body } = await fetch(`${origin}/v1/cluster/live`, { signal: closed.signal })
    const read = body.pipeTo(new WritableStream()).catch(() => undefined)
    const watched = await percentOfCore()
    closed.abort()
    await read
    costs.push(watched.map((percent, at) => percent - alone[at]))
  }
  for (const [at, n] of numbers.entries()) {
    const own = costs.map((round) => round[at])
    const all = own.map((percent) => percent.toFixed(2)).join(', ')
    console.log(`a console open on n1 costs n${n} ${median(own).toFixed(2)} % of a core (${all})`)
  }
}

async function percentOfCore() {
  const ms = Number(flags.seconds) * 1_000
  const before = nodes.map(processorMs)
  await delay(ms)
  return nodes.map((node, at) => (100 * (processorMs(node) - before[at])) / ms)
}

/** From the scheduler's nanoseconds: the ticks of /proc/PID/stat are too coarse for a fraction of a percent. */
function processorMs({ pid }) {
  const ofThread = (id) => parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8'))
  return readdirSync(`/proc/${pid}/task`).reduce((sum, id) => sum + ofThread(id), 0) / 1e6
}
