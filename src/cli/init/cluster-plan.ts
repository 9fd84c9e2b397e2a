/** What `clustor init` was asked for, checked before anything is written. */
import { isIP } from 'node:net'
import { posix } from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { readMountPath } from '../../config/mounts.js'
import { readName, readPartitionName } from '../../config/settings.js'

export interface InitFlags {
  readonly hosts: string
  readonly out: string
  readonly main?: string
  readonly mount?: string
  readonly standby?: true
  readonly otherDrivers?: true
  readonly appDir?: string
  readonly port?: number
  readonly user: string
  readonly backupTo?: string
  readonly keys?: true
  readonly days: number
}

export interface PlannedNode {
  readonly name: string
  readonly host: string
  readonly listen: string
  readonly clientListen: string
  readonly probes: string
}

/** The user's program, which runs the node instead of `clustor start`. */
export interface PlannedProgram {
  /** Its working directory on every machine. */
  readonly directory: string
  /** An absolute path. */
  readonly main: string
  /** Null if it calls `Node.open` itself. */
  readonly mount: PlannedMount | null
}

export interface PlannedMount {
  readonly partition: string
  /** An absolute path. */
  readonly path: string
  readonly standby: boolean
  readonly otherDrivers: boolean
  /** Where the application listens. */
  readonly port: number
}

export interface ClusterPlan {
  readonly cluster: string
  readonly nodes: readonly [PlannedNode, ...PlannedNode[]]
  readonly program: PlannedProgram | null
  readonly user: string
  readonly backupTo: string | null
  readonly hasKeys: boolean
  readonly certificateDays: number
}

/** The same on every machine, and where the command `clustor` looks without a flag. */
export const machinePaths = {
  configDir: '/etc/clustor',
  config: '/etc/clustor/clustor.toml',
  options: '/etc/clustor/options.json',
  identity: '/etc/clustor/identity',
  keys: '/etc/clustor/keys.json',
  dataDir: '/var/lib/clustor',
  unit: '/etc/systemd/system/clustor.service',
} as const

export const nodePorts = { peers: 26_021, clients: 26_031, probes: 9_090 } as const
export const usualApplicationPort = 3_000
const source = 'the command line'

/** @throws ERR_INVALID_ARGUMENT */
export function readPlan(name: string, flags: InitFlags): ClusterPlan {
  const cluster = readName('cluster', name, source)
  if (!/^[a-z_][\w-]{0,30}$/i.test(flags.user))
    throw invalid(`--user is ${JSON.stringify(flags.user)}; it must be the name of an account`)
  return {
    cluster,
    nodes: readNodes(flags.hosts),
    program: readProgram(cluster, flags),
    user: flags.user,
    backupTo: flags.backupTo === undefined ? null : readBackupPlace(flags.backupTo),
    hasKeys: flags.keys === true,
    certificateDays: flags.days,
  }
}

export const addressOf = (host: string, port: number): string =>
  `${isIP(host) === 6 ? `[${host}]` : host}:${port}`

/** Null without a backup, and for a bucket. */
export const backupDirectoryOf = ({ backupTo }: ClusterPlan): string | null =>
  backupTo?.startsWith('/') === true ? backupTo : null

function readNodes(list: string): ClusterPlan['nodes'] {
  const [first = '', ...others] = list.split(',').map(readHost)
  const repeated = [first, ...others].find((host, at, all) => all.indexOf(host) !== at)
  if (repeated !== undefined)
    throw invalid(`--hosts names ${repeated} twice; each node needs a machine of its own`)
  return [nodeOn(first, 1), ...others.map((host, at) => nodeOn(host, at + 2))]
}

const nodeOn = (host: string, number: number): PlannedNode => ({
  name: `n${number}`,
  host,
  listen: addressOf(host, nodePorts.peers),
  clientListen: addressOf(host, nodePorts.clients),
  probes: addressOf(host, nodePorts.probes),
})

function readHost(text: string): string {
  const host = text
    .trim()
    .replace(/^\[(.*)\]$/, '$1')
    .toLowerCase()
  const isAddress = isIP(host) !== 0 && !/^[0:.]+$|%/.test(host)
  const isName = /^[a-z0-9][a-z0-9._-]{0,252}$/.test(host) && !/^[\d.]+$/.test(host)
  if (isAddress || isName) return host
  throw invalid(
    `--hosts has ${JSON.stringify(text)}; give the name or address at which the others reach each machine, without a port, as in 10.0.0.1,10.0.0.2,10.0.0.3`,
  )
}

function readProgram(cluster: string, flags: InitFlags): PlannedProgram | null {
  const { main, mount, standby, otherDrivers, port, appDir } = flags
  if (mount === undefined && (standby ?? otherDrivers ?? port) !== undefined)
    throw invalid(
      '--standby, --other-drivers and --port need --mount, the SQLite file that the application opens',
    )
  if (main === undefined) {
    if ((mount ?? appDir) === undefined) return null
    throw invalid("--mount and --app-dir need --main, the application's script")
  }
  const directory = readAbsolutePath('--app-dir', appDir ?? `/srv/${cluster}`)
  return {
    directory,
    main: posix.resolve(directory, readPath('--main', main)),
    mount:
      mount === undefined
        ? null
        : {
            partition: readPartitionName(cluster, source),
            path: posix.resolve(directory, readMountPath(readPath('--mount', mount), '--mount')),
            standby: standby === true,
            otherDrivers: otherDrivers === true,
            port: readPort(port ?? usualApplicationPort),
          },
  }
}

function readPort(port: number): number {
  const taken: readonly number[] = Object.values(nodePorts)
  if (port <= 65_535 && !taken.includes(port)) return port
  throw invalid(
    `--port is ${port}; it must be at most 65535, and none of the node's own: ${taken.join(', ')}`,
  )
}

const readBackupPlace = (place: string): string =>
  place.startsWith('s3://')
    ? readPath('--backup-to', place)
    : readAbsolutePath('--backup-to', place)

function readAbsolutePath(flag: string, text: string): string {
  if (posix.isAbsolute(text)) return posix.resolve(readPath(flag, text))
  throw invalid(`${flag} is ${JSON.stringify(text)}; give the absolute path on the nodes' machines`)
}

/** systemd cannot take these characters in every setting of a unit. */
function readPath(flag: string, text: string): string {
  if (text !== '' && text === text.trim() && !/[\p{Cc}\\]/u.test(text)) return text
  throw invalid(
    `${flag} is ${JSON.stringify(text)}; it must be a Linux path without backslashes, control characters or surrounding spaces`,
  )
}

const invalid = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
