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
  /** Whether the node remembers members other than the founders. It then founds no cluster, even with `--bootstrap`. */
  readonly hasGrown: boolean
  readonly options: Pick<NodeOptions, 'members' | 'join'>
}

/** The cluster addresses of nodes, by name. */
type Peers = Readonly<Record<string, string>>

/** @param bootstrap whether this node may found a cluster without a table of founders. */
export async function readDiscovery(settings: Settings, bootstrap: boolean): Promise<Discovery> {
  const id = settings['node.id']
  const founders =
    (await readJson<Members>(settings, foundersFile)) ?? settings['coordination.cluster.members']
  const peers = Object.entries((await readJson<Peers>(settings, peersFile)) ?? {}).filter(
    ([name]) => name !== id,
  )
  // Founders ask only each other, so they would found a second cluster beside the nodes that joined later.
  const hasGrown = peers.some(([name]) => !Object.hasOwn(founders, name))
  const listen = advertisedCluster(settings)
  const seeds = settings['coordination.cluster.seeds'].map(withClusterPort)
  const known = new Set([...seeds, ...peers.map(([, address]) => address)])
  const join = [...known].filter((address) => address !== listen)
  const table = Object.entries(founders).map(
    ([name, { cluster }]) => [name, { listen: cluster }] as const,
  )
  if (table.length > 0) {
    const members = Object.fromEntries(table)
    return { founders, hasGrown, options: hasGrown ? { members, join } : { members } }
  }
  const isBound = listen === settings['coordination.cluster.bind_addr']
  const own = isBound ? {} : { members: { [id]: { listen } } }
  if (bootstrap && seeds.length === 0 && !hasGrown) return { founders, hasGrown, options: own }
  return { founders, hasGrown, options: { ...own, join: join.length > 0 ? join : 'invitation' } }
}

/** What an operator should know while a node with an empty log looks for its cluster; null if nothing. */
export function describeSearch(
  settings: Settings,
  { hasGrown, options }: Discovery,
): string | null {
  const id = settings['node.id']
  if (options.join === 'invitation')
    return `${id} waits for an invitation: caxton cluster add-node ${advertisedCluster(settings)}`
  if (!hasGrown) return null
  return `${id} has no log and is rejoining its cluster. If that cluster is gone and you want a new one, delete ${pathOf(settings, peersFile)} and restart`
}

export const savePeers = (settings: Settings, peers: Peers): Promise<void> =>
  replaceFile(pathOf(settings, peersFile), JSON.stringify(peers))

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
