/** npm run bench:machines [-- MEBIBYTES]: what the storages of typed machines cost. It needs Linux and `npm run build:sqlite`. */
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { freePortRange } from '../../src/testing.js'
import { connect, insertion, schema } from './definitions.js'
import type { Request } from './member.js'

const mebibytes = Number(process.argv[2] ?? 1024)
const seconds = 2
const roundCount = 3
const mebibyte = 1024 * 1024

const directory = mkdtempSync(path.join(diskTmpdir(), 'bench-machines-'))
try {
  await withCluster(3, measureRates)
  await withCluster(1, measureLargeState)
} finally {
  rmSync(directory, { recursive: true, force: true })
}

/** @returns the sum of the answers of all nodes. */
type Ask = (request: Request) => Promise<number>

/** The loads take turns, so that a busy machine slows them alike. The first round warms up. */
async function measureRates(ask: Ask): Promise<void> {
  const rates = { plain: 0, memory: 0, sqlite: 0, alone: 0 }
  for (let round = 0; round <= roundCount; round++) {
    const share = round === 0 ? 0 : 1 / roundCount
    for (const of of ['plain', 'memory', 'sqlite'] as const) {
      rates[of] += share * (await ask({ kind: 'load', of, seconds }))
    }
    rates.alone += share * insertsPerSecondAlone(path.join(directory, `alone-${round}.db`))
  }
  const compare = (what: string, rate: number, baseline: number): void =>
    console.log(
      `${what}: ${rate.toFixed(0)}/s against ${baseline.toFixed(0)}/s, ${(rate / baseline).toFixed(2)} ×`,
    )
  compare('commands with memory(), against no storage', rates.memory, rates.plain)
  compare('inserts on three nodes, against better-sqlite3 alone', rates.sqlite, rates.alone)
}

async function measureLargeState(ask: Ask): Promise<void> {
  const emptyBytes = await ask({ kind: 'resident-bytes' })
  await ask({ kind: 'fill', mebibytes })
  const snapshotBytes = await ask({ kind: 'snapshot-bytes' })
  const moreBytes = (await ask({ kind: 'resident-bytes' })) - emptyBytes
  console.log(`a snapshot of ${mebibytes} MiB after one new row: ${snapshotBytes} bytes written`)
  console.log(`memory beyond that of the empty node: ${(moreBytes / mebibyte).toFixed(0)} MiB`)
}

function insertsPerSecondAlone(file: string): number {
  const database = connect(file)
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; ${schema}`)
  const insert = database.prepare(insertion)
  const endMs = performance.now() + 1000 * seconds
  let count = 0
  for (; performance.now() < endMs; count++) insert.run('x'.repeat(100))
  database.close()
  return count / seconds
}

async function withCluster(nodeCount: number, measure: (ask: Ask) => Promise<void>): Promise<void> {
  const port = await freePortRange(2 * nodeCount)
  const names = Array.from({ length: nodeCount }, (_, at) => `n${at + 1}`)
  const address = (offset: number): string => `127.0.0.1:${port + offset}`
  const members = Object.fromEntries(
    names.map((name, at) => [name, { listen: address(2 * at), clientListen: address(2 * at + 1) }]),
  )
  const children = names.map((nodeId) => {
    const dataDir = path.join(directory, `${nodeId}-of-${nodeCount}`)
    const timeouts = { electionTimeoutMsMin: 1_000, electionTimeoutMsMax: 2_000 }
    const options = { cluster: 'bench', nodeId, dataDir, members, ...timeouts }
    return fork(new URL('member.js', import.meta.url), [JSON.stringify(options)])
  })
  const exits = children.map((child) => once(child, 'exit'))
  const failed = Promise.race(exits).then(() => Promise.reject(new Error('a node has ended')))
  const answerOf = async (child: ChildProcess): Promise<number> =>
    Number((await Promise.race([once(child, 'message'), failed]))[0])
  try {
    await Promise.all(children.map(answerOf))
    await measure(async (request) => {
      for (const child of children) child.send(request)
      return (await Promise.all(children.map(answerOf))).reduce((sum, value) => sum + value)
    })
  } finally {
    for (const child of children) child.kill('SIGKILL')
    await Promise.all(exits)
  }
}
