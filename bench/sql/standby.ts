/** The part of `clustor bench sql --mounts` that compares the active application of `standby` with a plain file. */
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { stringify } from 'smol-toml'

import { ClustorError } from '../../src/client.js'
import { freePortRange } from '../../src/testing.js'
import { killChildren } from '../cluster/processes.js'
import { callsOfNewFile, rateOf } from './mount-loads.js'
import type { Load } from './mount-loads.js'
import { callsOfSqlite3 } from './sqlite3-loads.js'

/** Calls a second in two neighbouring slices. */
export interface StandbyPair {
  readonly file: number
  readonly mount: number
}

export interface StandbyRow {
  readonly load: Load
  /** Absent for `node:sqlite` or better-sqlite3. */
  readonly driver?: 'sqlite3' | undefined
  readonly nodeCount: number
  readonly pairs: readonly StandbyPair[]
}

interface Plan extends Pick<StandbyRow, 'driver'> {
  readonly nodeCount: number
  readonly loads: readonly Load[]
  readonly sliceSeconds: number
  readonly sliceCount: number
  readonly warmUp: number
  readonly signal: AbortSignal
}

const register = new URL('../../lib/cli/register/main.js', import.meta.url).href

export async function benchStandby(directory: string, plan: Plan): Promise<StandbyRow[]> {
  const { driver, nodeCount, loads, sliceSeconds, sliceCount, warmUp, signal } = plan
  await mkdir(directory)
  // This process has no mount, so its driver is not wrapped.
  const file = await (driver === 'sqlite3' ? callsOfSqlite3 : callsOfNewFile)(
    path.join(directory, 'file.db'),
  )
  const children = await startApplications(directory, plan)
  try {
    const ask = await whenActive(children)
    for (const load of loads) await ask(load, warmUp / loads.length)
    const rows = loads.map((load) => ({ load, driver, nodeCount, pairs: [] as StandbyPair[] }))
    for (let count = 0; count < sliceCount; count++) {
      for (const { load, pairs } of rows) {
        signal.throwIfAborted()
        pairs.push({
          file: await rateOf(file[load], sliceSeconds),
          mount: await ask(load, sliceSeconds),
        })
      }
    }
    return rows
  } finally {
    await killChildren(children)
  }
}

async function startApplications(
  directory: string,
  { nodeCount, driver }: Plan,
): Promise<ChildProcess[]> {
  const port = await freePortRange(2 * nodeCount)
  const addressesOf = (position: number): object => ({
    listen: `127.0.0.1:${port + 2 * position}`,
    clientListen: `127.0.0.1:${port + 2 * position + 1}`,
  })
  const names = Array.from({ length: nodeCount }, (_, position) => `n${position + 1}`)
  const members = Object.fromEntries(names.map((name, position) => [name, addressesOf(position)]))
  const program = new URL('standby-member.js', import.meta.url)
  const start = async (nodeId: string): Promise<ChildProcess> => {
    const place = path.resolve(directory, nodeId)
    const node = { nodeId, dataDir: place, members, adminListen: 'none' }
    const mounts = { bank: { path: `${place}.db`, otherDrivers: driver === 'sqlite3' } }
    await writeFile(`${place}.toml`, stringify({ standby: true, ...node, mounts }))
    return fork(program, [mounts.bank.path, driver ?? ''], {
      execArgv: [...process.execArgv, '--import', register],
      env: { ...process.env, CLUSTOR_CONFIG: `${place}.toml` },
    })
  }
  return Promise.all(names.map(start))
}

/** @returns a function that has the active application measure a rate. */
async function whenActive(
  children: readonly ChildProcess[],
): Promise<(load: Load, seconds: number) => Promise<number>> {
  const ended = Promise.race(children.map((child) => once(child, 'exit'))).then(() => {
    const message = 'an application of the benchmark has exited; its output says why'
    throw new ClustorError('ERR_UNAVAILABLE', message)
  })
  const begun = children.map((child) => once(child, 'message').then(() => child))
  const active = await Promise.race([...begun, ended])
  return async (load, seconds) => {
    active.send({ load, seconds })
    return (await Promise.race([once(active, 'message'), ended]))[0] as number
  }
}
