/** `npm run bench:maintenance -- [--megabytes N] [--dir DIR]`: the longest stall of an event loop, and the changes of leader, while three
 *  nodes with default timeouts build an index, rebuild a table, answer a report and vacuum. */
import { execFile, fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'

import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { makeWorkDirectory } from '../work-directory.js'
import type { Reading, Request } from './member.js'

const rowBytes = 240
/** A snapshot and a comparison follow each migration, and their stalls count too. */
const aftermathMs = 3_000
const index = 'CREATE INDEX by_customer ON orders (customer)'
const rebuild = `
  PRAGMA foreign_keys = OFF;
  CREATE TABLE new_orders (id INTEGER PRIMARY KEY, customer TEXT NOT NULL, total INTEGER, note TEXT);
  INSERT INTO new_orders SELECT * FROM orders;
  DROP TABLE orders;
  ALTER TABLE new_orders RENAME TO orders`
const report =
  'SELECT customer, sum(total) FROM orders NOT INDEXED GROUP BY customer ORDER BY 2 DESC LIMIT 10'

const { values } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '1000' },
    dir: { type: 'string', default: diskTmpdir() },
  },
})
const fileOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url))
const directory = await makeWorkDirectory(values.dir)
const addresses = await freeAddresses(3)
const members = Object.fromEntries(
  addresses.map(({ listen, clientListen }, at) => [`n${at + 1}`, { listen, clientListen }]),
)
const children = Object.keys(members).map((nodeId) => {
  const options = { cluster: 'bench', nodeId, members, dataDir: path.join(directory, nodeId) }
  return fork(fileOf('member.js'), [JSON.stringify(options)])
})

async function nextMessage(child: ChildProcess): Promise<Reading> {
  const listening = new AbortController()
  const [message] = (await Promise.race(
    ['message', 'exit'].map((event) => once(child, event, listening)),
  ).finally(() => listening.abort())) as unknown[]
  if (typeof message === 'object' && message !== null) return message as Reading
  throw new Error('a node has exited; its error is above')
}

function ask(child: ChildProcess | undefined, request: Request): Promise<Reading> {
  if (child === undefined) throw new Error('there is no such node')
  child.send(request)
  return nextMessage(child)
}

const readAll = (): Promise<Reading[]> =>
  Promise.all(children.map((child) => ask(child, { kind: 'read' })))

function sql(...words: string[]): Promise<unknown> {
  const endpoints = addresses.map(({ clientListen }) => clientListen).join()
  const flags = ['--endpoints', endpoints, '--timeout', '30min']
  return promisify(execFile)(process.execPath, [
    fileOf('../../src/cli/main.js'),
    'sql',
    ...words,
    ...flags,
  ])
}

async function measure(operation: string, run: () => Promise<unknown>): Promise<object> {
  console.error(`measuring: ${operation}`)
  const before = await readAll()
  const startMs = performance.now()
  await run()
  const seconds = Math.round((performance.now() - startMs) / 100) / 10
  await pause(aftermathMs)
  const after = await readAll()
  const termOf = (readings: Reading[]): number => Math.max(...readings.map(({ term }) => term))
  return {
    operation,
    seconds,
    'longest stall, ms': Math.round(Math.max(...after.map(({ stallMs }) => stallMs))),
    'changes of leader': termOf(after) - termOf(before),
  }
}

try {
  await Promise.all(children.map(nextMessage))
  console.error(`filling ${values.megabytes} MB`)
  await ask(children[0], { kind: 'fill', rowCount: (Number(values.megabytes) * 1e6) / rowBytes })
  // A follower is restarted, so that a deployment itself changes no leader.
  const follower = children[(await readAll()).findIndex(({ leads }) => !leads)]
  const deploy = (...migrations: string[]): Promise<Reading> =>
    ask(follower, { kind: 'deploy', migrations })
  console.table([
    await measure('index', () => deploy(index)),
    await measure('table rebuild', () => deploy(index, rebuild)),
    await measure('report', () => sql('default', report)),
    await measure('vacuum', () => sql('vacuum', 'default')),
  ])
} finally {
  for (const child of children) child.kill('SIGKILL')
  await rm(directory, { recursive: true, force: true, maxRetries: 5 })
}
