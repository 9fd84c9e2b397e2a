/** Three node processes, and their callers in this one. */
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import path from 'node:path'
import { Client, ClustorError } from '../../src/client.js'
import type { MachineHandle } from '../../src/client.js'
import { libsql } from '../../src/sqlite.js'
import { freePortRange } from '../../src/testing.js'
import { runClosedLoop } from '../cluster/closed-loop.js'
import { killChildren } from '../cluster/processes.js'
import { banks, connect, drawPayment } from './bank.js'
import type { BankName, Rows } from './bank.js'
import { payThroughLibsql } from './libraries.js'
import type { Reading } from './member.js'
import { accountsPerBranch, isLibraryLoad, tellersPerBranch } from './system.js'
import type { Load, Sample, SqlSystem, SystemSettings } from './system.js'

type Bank = MachineHandle<(typeof banks)[BankName]>

/** `encrypted` is `database` on nodes with keys. */
export type Definition = BankName | 'encrypted'

const names = ['n1', 'n2', 'n3']
const fillCount = 5_000

export async function startClustor(kind: Definition, settings: SystemSettings): Promise<SqlSystem> {
  const name = kind === 'encrypted' ? 'database' : kind
  const key = kind === 'encrypted' ? randomBytes(32).toString('hex') : ''
  const version = name === 'memory' ? 'in memory' : sqliteVersion()
  const port = await freePortRange(2 * names.length)
  const address = (offset: number): string => `127.0.0.1:${port + offset}`
  const members = Object.fromEntries(
    names.map((node, at) => [node, { listen: address(2 * at), clientListen: address(2 * at + 1) }]),
  )
  const children = names.map((nodeId) => {
    const options = {
      cluster: 'bench',
      nodeId,
      dataDir: path.join(settings.directory, nodeId),
      members,
    }
    return fork(new URL('member.js', import.meta.url), [name, JSON.stringify(options), key])
  })
  const ended = Promise.race(children.map((child) => once(child, 'exit'))).then(() => {
    throw new ClustorError(
      'ERR_UNAVAILABLE',
      'a node of the benchmark has exited; its output says why',
    )
  })
  const answerOf = async (child: ChildProcess): Promise<Reading> =>
    (await Promise.race([once(child, 'message'), ended]))[0] as Reading
  const read = (): Promise<Reading[]> => {
    for (const child of children) if (child.connected) child.send('read')
    return Promise.all(children.map(answerOf))
  }
  let client: Client | undefined
  const stop = async (): Promise<void> => {
    await client?.close()
    await killChildren(children)
  }
  try {
    await Promise.all(children.map(answerOf))
    client = await Client.connect({
      endpoints: Object.values(members).map(({ clientListen }) => clientListen),
    })
    const bank = await client.machine('default', banks[name])
    await fill(bank, settings)
    return {
      version,
      measure: (load) => measure(bank, read, { ...settings, ...load }),
      [Symbol.asyncDispose]: stop,
    }
  } catch (error) {
    await stop()
    throw error
  }
}

function sqliteVersion(): string {
  const connection = connect(':memory:')
  const { version } = connection.prepare('SELECT sqlite_version() AS version').get() as {
    version: string
  }
  connection.close()
  return `SQLite ${version} in ${'pragma' in connection ? 'better-sqlite3' : 'node:sqlite'}`
}

async function fill({ commands }: Bank, { scale, signal }: SystemSettings): Promise<void> {
  const perBranch = { accounts: accountsPerBranch, tellers: tellersPerBranch, branches: 1 }
  for (const table of Object.keys(perBranch) as Rows['table'][]) {
    const total = scale * perBranch[table]
    for (let from = 0; from < total; from += fillCount) {
      await commands.fill(
        { table, from, count: Math.min(fillCount, total - from) },
        { signal, timeoutMs: 60_000 },
      )
    }
  }
}

async function measure(
  bank: Bank,
  read: () => Promise<Reading[]>,
  { load, clients, seconds, scale, signal }: Load & SystemSettings,
): Promise<Sample> {
  const pay = isLibraryLoad(load) ? payThroughLibsql(load, libsql(bank)) : bank.commands.pay
  const request = (): Promise<unknown> => {
    const payment = drawPayment(scale, load !== 'update')
    return load === 'select' ? bank.queries.balance(payment.aid) : pay(payment)
  }
  const before = await read()
  const result = await runClosedLoop({
    clients,
    warmUpMs: 0,
    measuredMs: 1000 * seconds,
    request,
    signal,
    onMeasured: () => undefined,
  })
  const after = await read()
  if (result.failed > 0)
    throw new ClustorError(
      'ERR_UNAVAILABLE',
      `${result.failed} transactions failed; use an idle machine`,
    )
  const most = (readings: Reading[], field: keyof Reading): number =>
    Math.max(...readings.map((reading) => reading[field]))
  const perTransaction = (field: keyof Reading): number =>
    after.reduce((sum, reading, at) => sum + reading[field] - (before[at]?.[field] ?? 0), 0) /
    result.operations
  const nodes = {
    p99Ms: result.p99Us / 1000,
    cpuUs: perTransaction('cpuUs'),
    writtenBytes: perTransaction('writtenBytes'),
    stallMs: most(after, 'stallMs'),
    residentBytes: most(after, 'residentBytes'),
    elections: most(after, 'term') - most(before, 'term'),
  }
  return { perSecond: result.operations / result.seconds, nodes }
}
