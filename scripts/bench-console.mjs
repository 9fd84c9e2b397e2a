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
  for (let round = 0; round < 5; round++) {
    const page = await browser.newPage()
    await page.goto(`${origin}/console`)
    await page.locator('.matrix').waitFor()
    await delay(300)
    loads.push(await page.evaluate(() => performance.getEntries().map((each) => each.toJSON())))
    await page.close()
  }
  await browser.close()
  const paints = loads.map((entries) =>
    Math.round(entries.find(({ name }) => name === 'first-contentful-paint').startTime),
  )
  const files = loads[0].filter(({ name }) => name.includes('/console'))
  const sum = (field) => files.reduce((bytes, file) => bytes + file[field], 0)
  console.log(`${sum('transferSize')} bytes sent, ${sum('decodedBodySize')} uncompressed`)
  console.log(`first contentful paint: ${median(paints)} ms, the median of ${paints.join(', ')}`)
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
