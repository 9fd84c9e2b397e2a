// npm run bench:console -- [--tls] [--nodes 3] [--partitions 7] [--loads 9] [--updates 120]: what the console costs. Chromium loads the page
// with an empty cache; then the processor time of the node processes is read around single updates.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { chromium } from 'playwright-core'
import { median } from '../dist/bench/cluster/statistics.js'
import { diskTmpdir } from '../dist/src/os/disk-tmpdir.js'
import { findProgram } from '../dist/test/support/find-program.js'
import { packageRoot } from './steps.mjs'

const { values: flags } = parseArgs({
  options: {
    tls: { type: 'boolean', default: false },
    partitions: { type: 'string', default: '7' },
    nodes: { type: 'string', default: '3' },
    loads: { type: 'string', default: '9' },
    updates: { type: 'string', default: '120' },
  },
})
/** Two of these are not quite a second, so that the nodes' own timers fall into both equally often. */
const windowMs = 470
/** V8 collects the garbage of a node's start within its first half minute, which takes as long as many updates. */
const warmUpRounds = 30
/** Runs in the page: a timer that is set in an animation frame fires when that frame has been drawn. */
const markContent = `new MutationObserver((_, observer) => {
  if (document.querySelector('.matrix') === null) return
  observer.disconnect()
  requestAnimationFrame(() => setTimeout(() => performance.mark('cluster-shown')))
}).observe(document, { childList: true, subtree: true })`
const main = path.join(packageRoot, 'dist/src/cli/main.js')
const cwd = mkdtempSync(path.join(diskTmpdir(), 'bench-console-'))
const numbers = Array.from({ length: Number(flags.nodes) }, (_, at) => at + 1)
const origin = 'http://127.0.0.1:19641'
const clustor = (line) => execFileSync(process.execPath, [main, ...line.split(' ')], { cwd })

if (flags.tls) clustor('security init-ca --cluster bench --out ca')
const nodes = numbers.map(start)
try {
  await Promise.all(nodes.map(({ stdout }) => once(stdout, 'data')))
  for (let at = 1; at < Number(flags.partitions); at++)
    clustor(`partitions create p${at} --data-dir n1`)
  if (flags.loads !== '0') await measureLoading()
  if (flags.updates !== '0') await measureUpdates()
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
  for (let round = 0; round < Number(flags.loads); round++) {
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

/** An open console causes one update a second. Each is compared with an idle window right after it, which cancels the machine's drift. */
async function measureUpdates() {
  const update = async () => (await fetch(`${origin}/v1/cluster`)).json()
  const costsMs = []
  for (let round = -warmUpRounds; round < Number(flags.updates); round++) {
    const [watched, alone] = [await processorMsOf(update), await processorMsOf(() => undefined)]
    if (round >= 0) costsMs.push(watched.map((ms, at) => ms - alone[at]))
  }
  for (const [at, n] of numbers.entries()) {
    const percents = costsMs.map((round) => round[at] / 10)
    const mean = meanOf(percents)
    const variance = meanOf(percents.map((each) => (each - mean) ** 2))
    const margin = 2 * Math.sqrt(variance / (percents.length - 1))
    const [cost, error, middle] = [mean, margin, median(percents)].map((each) => each.toFixed(2))
    console.log(
      `a console open on n1 costs n${n} ${cost} ± ${error} % of a core (median ${middle})`,
    )
  }
}

function meanOf(values) {
  return values.reduce((sum, each) => sum + each, 0) / values.length
}

async function processorMsOf(work) {
  const before = nodes.map(processorMs)
  await Promise.all([work(), delay(windowMs)])
  return nodes.map((node, at) => processorMs(node) - before[at])
}

/** From the scheduler's nanoseconds: the ticks of /proc/PID/stat are too coarse for a fraction of a percent. */
function processorMs({ pid }) {
  const ofThread = (id) => parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8'))
  return readdirSync(`/proc/${pid}/task`).reduce((sum, id) => sum + ofThread(id), 0) / 1e6
}
