/** Finds the cluster through the node of this machine: there no flag and no certificate is needed. */
import { existsSync } from 'node:fs'
import { access, readFile } from 'node:fs/promises'
import path from 'node:path'
import { Client, ClustorError } from '../client.js'
import type { TlsSettings } from '../security.js'
import { fileLayer } from '../config/config-layers.js'
import { pathLengthProblem } from '../transport/socket-file.js'
import { configFileOf } from './config-file.js'
import { knownNodes } from './known-nodes.js'

/** How to reach a cluster. */
export interface WayIn {
  /** The node of this machine by its own socket. */
  readonly endpoints: readonly string[]
  /** The node's own files; absent where nobody asks for certificates. */
  readonly identity?: TlsSettings
}

/** The fields of `node.json` that say whose directory it is. */
interface Owner {
  readonly cluster: string
  readonly node: string
}

const identifyMs = 2_000

/** @param dataDir what a flag says.
 *  @returns null when no node runs here, as far as anybody can tell without a flag.
 *  @throws ERR_UNAVAILABLE when none runs in `dataDir`; ERR_FORBIDDEN when it belongs to another user. */
export async function findLocalNode(
  dataDir: string | undefined,
  environment: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<WayIn | null> {
  const directory = await dataDirectory(dataDir, environment)
  if (directory === undefined) return null
  const socket = path.resolve(directory, 'admin.sock')
  try {
    await access(socket, 2)
    return await askForWay(`unix:${socket}`, signal)
  } catch (error) {
    const code = (error as { readonly code?: string }).code
    if (code === 'EACCES') throw notYours(directory)
    const isAbsent = code === 'ENOENT' || code === 'ERR_UNAVAILABLE'
    if (isAbsent && dataDir === undefined) return null
    throw isAbsent ? (tooDeep(socket) ?? notRunning(directory)) : error
  }
}

/** Another cluster may listen at the default addresses while the node that the environment names is still starting.
 *  @returns the address at which that node answers; all of them unless the environment names the directory of a node.
 *  @throws ERR_UNAVAILABLE if it answers at none. */
export async function narrowToNamedNode(
  endpoints: readonly string[],
  environment: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const isNamed = (environment['CLUSTOR_CONFIG'] ?? environment['CLUSTOR_DATA_DIR']) !== undefined
  const directory = isNamed ? await dataDirectory(undefined, environment) : undefined
  const owner = directory === undefined ? null : await ownerOf(directory)
  if (directory === undefined || owner === null) return endpoints
  if (owner === 'not-started') throw notRunning(directory)
  const nodeAt = async (endpoint: string): Promise<string> => {
    const settings = { cluster: owner.cluster, requestTimeoutMs: identifyMs, signal }
    await using client = await Client.connect({ endpoints: [endpoint], ...settings })
    return (await client.status<{ readonly node: string }>({ signal })).node
  }
  for (const endpoint of endpoints) {
    if ((await nodeAt(endpoint).catch(() => null)) === owner.node) return [endpoint]
  }
  throw notRunning(directory)
}

/** A restored directory names its node only from its first start on. */
async function ownerOf(directory: string): Promise<Owner | 'not-started' | null> {
  try {
    return JSON.parse(await readFile(path.join(directory, 'node.json'), 'utf8')) as Owner
  } catch {
    return existsSync(path.join(directory, 'restored.json')) ? 'not-started' : null
  }
}

/** The directory of this machine's node: what a flag, the environment or its configuration says.
 *  @throws ERR_INVALID_ARGUMENT when nothing does. */
export async function requireDataDirectory(
  dataDir: string | undefined,
  environment: NodeJS.ProcessEnv,
): Promise<string> {
  const found = await dataDirectory(dataDir, environment)
  if (found !== undefined) return found
  throw new ClustorError('ERR_INVALID_ARGUMENT', 'which node? Name its directory with --data-dir')
}

/** The same; undefined when nothing does. */
export const dataDirectory = async (
  dataDir: string | undefined,
  environment: NodeJS.ProcessEnv,
): Promise<string | undefined> =>
  dataDir ?? environment['CLUSTOR_DATA_DIR'] ?? configuredDirectory(environment)

async function configuredDirectory(environment: NodeJS.ProcessEnv): Promise<string | undefined> {
  const file = configFileOf(environment)
  const text = await readFile(file, 'utf8').catch(() => null)
  const dataDir = text === null ? undefined : fileLayer(text, file).settings['dataDir']
  return typeof dataDir === 'string' ? dataDir : undefined
}

async function askForWay(socket: string, signal: AbortSignal): Promise<WayIn> {
  await using client = await Client.connect({ endpoints: [socket], signal })
  const [status, nodes] = await Promise.all([
    client.status<unknown>({ signal }),
    knownNodes(client),
  ])
  const { node: own, tls } = status as { readonly node: string; readonly tls: TlsSettings | null }
  const endpoints = nodes
    .toSorted((a, b) => a.node.localeCompare(b.node))
    .map(({ node, clientListen }) => (node === own ? socket : clientListen))
    .filter((endpoint) => endpoint !== '')
  return {
    endpoints: endpoints.length === 0 ? [socket] : endpoints,
    ...(tls === null ? {} : { identity: tls }),
  }
}

function tooDeep(socket: string): ClustorError | null {
  const problem = pathLengthProblem(socket)
  if (problem === null) return null
  const message = `cannot connect to ${socket}: ${problem}. Use --endpoints instead of --data-dir`
  return new ClustorError('ERR_UNAVAILABLE', message)
}

const notRunning = (directory: string): ClustorError =>
  new ClustorError('ERR_UNAVAILABLE', `no node runs with the data directory ${directory}`, {
    fields: { isStopped: true },
  })

const notYours = (directory: string): ClustorError =>
  new ClustorError(
    'ERR_FORBIDDEN',
    `the node in ${directory} belongs to another user: run the command as that user or as root, or present a certificate with --identity`,
  )
