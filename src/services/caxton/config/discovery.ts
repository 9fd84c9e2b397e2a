/** Tells the engine where a node with an empty log finds its cluster. The engine founds and joins. */
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import type { NodeOptions } from 'clustor'
import { replaceFile } from 'clustor/service'
import { CaxtonError } from '../base/errors.js'
import { advertisedCluster } from './members.js'
import type { Members } from './members.js'
import type { Settings } from './settings.js'

/** Written by releases that founded clusters themselves; only read now. */
const foundersFile = 'members.json'
/** Lets a node that has lost its log find the others again. */
const peersFile = 'peers.json'

export interface Discovery {
  /** The founders, if the configuration or an earlier release lists them. */
  readonly founders: Members
  readonly options: Pick<NodeOptions, 'members' | 'join'>
}

/** @param bootstrap whether this node may found a cluster without a table of founders. */
export async function readDiscovery(settings: Settings, bootstrap: boolean): Promise<Discovery> {
  const founders =
    (await readJson<Members>(settings, foundersFile)) ?? settings['coordination.cluster.members']
  const table = Object.entries(founders).map(
    ([name, { cluster }]) => [name, { listen: cluster }] as const,
  )
  if (table.length > 0) return { founders, options: { members: Object.fromEntries(table) } }
  const listen = advertisedCluster(settings)
  const isBound = listen === settings['coordination.cluster.bind_addr']
  const own = isBound ? {} : { members: { [settings['node.id']]: { listen } } }
  const seeds = settings['coordination.cluster.seeds'].map(withClusterPort)
  if (bootstrap && seeds.length === 0) return { founders, options: own }
  const peers = (await readJson<string[]>(settings, peersFile)) ?? []
  const join = [...new Set([...seeds, ...peers])].filter((address) => address !== listen)
  return { founders, options: { ...own, join: join.length > 0 ? join : 'invitation' } }
}

export const savePeers = (settings: Settings, addresses: readonly string[]): Promise<void> =>
  replaceFile(pathOf(settings, peersFile), JSON.stringify(addresses))

export const withClusterPort = (address: string): string =>
  /:\d+$/.test(address) ? address : `${address}:7946`

const pathOf = (settings: Settings, name: string): string =>
  path.resolve(settings['node.data_dir'], name)

async function readJson<Value>(settings: Settings, name: string): Promise<Value | null> {
  const file = pathOf(settings, name)
  try {
    return JSON.parse(await readFile(file, 'utf8')) as Value
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return null
    throw new CaxtonError('ERR_DATA_FILE', 500, `cannot read ${file}: ${message}`, {
      help: 'check its owner and mode; if it is corrupt, delete it and start with --join',
    })
  }
}
