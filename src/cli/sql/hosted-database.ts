/** The database without commands that `clustor start` and `clustor dev` host. */
import { createRequire, isBuiltin } from 'node:module'

import { ClustorError } from '../../base/errors.js'
import type { Client } from '../../client.js'
import type { NodeOptions } from '../../index.js'
import { defineDatabase } from '../../sqlite.js'
import type { SqliteConnection } from '../../sqlite.js'
import { unlessInterrupted } from '../connect.js'
import type { CommandContext } from '../context.js'
import { loadDriver } from './sqlite-file.js'
import type { Driver } from './sqlite-file.js'

/** Its name in `machines`. */
export const hostedMachine = 'sql'

interface Creation {
  readonly partition: string
  readonly replicas?: number
}

const slowCreationMs = 10_000

const driverAdvice =
  'clustor start hosts databases only with a SQLite driver: run every node on Node.js 26, or install better-sqlite3 beside clustor'

/** Empty without a driver. The driver is loaded with the first database. */
export function hostedDatabases(): NonNullable<NodeOptions['machines']> {
  if (isBuiltin('node:sqlite')) return { [hostedMachine]: defineDatabase({}) }
  if (!isInstalled('better-sqlite3')) return {}
  let Database: Driver | undefined
  const connect = (path: string): SqliteConnection => new (Database ??= loadDriver().Database)(path)
  return { [hostedMachine]: defineDatabase({ connect }) }
}

function isInstalled(name: string): boolean {
  try {
    createRequire(import.meta.url).resolve(name)
    return true
  } catch {
    return false
  }
}

/** Creates a partition with the first of these machines that the nodes have. @throws ERR_INVALID_ARGUMENT if they have none. */
export async function createDatabase(
  client: Client,
  request: Creation,
  machines: readonly string[],
  context: CommandContext,
): Promise<void> {
  const note = `waiting for the nodes to open ${request.partition}; clustor why shows what holds them up`
  const slow = setTimeout(() => context.output.note(note), slowCreationMs)
  const creating = createWithFirstKnown(client, request, machines)
  await unlessInterrupted(creating, client, context).finally(() => clearTimeout(slow))
}

async function createWithFirstKnown(
  { cluster }: Client,
  request: Creation,
  machines: readonly string[],
): Promise<void> {
  let first: ClustorError | undefined
  for (const machine of machines) {
    try {
      await cluster.createPartition({ ...request, machine })
      return
    } catch (error) {
      const isUnknown = error instanceof ClustorError && error.fields['machine'] === machine
      if (!isUnknown || error.code !== 'ERR_INVALID_ARGUMENT') throw error
      first ??= error
    }
  }
  const advice = machines.includes(hostedMachine) ? `. ${driverAdvice}` : ''
  throw new ClustorError('ERR_INVALID_ARGUMENT', `${first?.message}${advice}`, {
    fields: first?.fields ?? {},
  })
}
