import { ClustorError } from '../base/errors.js'
import { didYouMean } from '../base/near-miss.js'
import { applicationSettingNames } from './application.js'
import type { ApplicationSettings } from './application.js'
import type { ConfiguredMount } from './mounts.js'
import type { OptionLayer } from './resolve.js'
import { resolveOptions } from './resolve.js'
import type { Options } from './options.js'
import { optionNames } from './options.js'
import type { Member, MemberInput } from './settings.js'
import {
  readAddress,
  readAdminAddresses,
  readClientAddress,
  readDirectory,
  readJoin,
  readMembers,
  readName,
  readNames,
  readTexts,
} from './settings.js'
import { readTenants } from './tenants.js'
import type { TenantSettings } from './tenants.js'
import { readSwitch, readTls } from './tls-settings.js'
import type { TlsSettings } from './tls-settings.js'

/** Everything a node process needs to know to start. */
export interface NodeConfig {
  /** The cluster's name; nodes of another cluster are refused. */
  readonly cluster: string
  /** This node's name, one of the members. */
  readonly nodeId: string
  readonly dataDir: string
  /** Where logs are, and where snapshots; null: in dataDir. */
  readonly walDir: string | null
  readonly snapshotDir: string | null
  /** File of the keys that encrypt the logs; null: they are not encrypted. */
  readonly keysFile: string | null
  /** Where partitions are backed up; null: nowhere. */
  readonly backupTo: string | null
  /** Certificates of all listeners; null: they are plain. */
  readonly tls: TlsSettings | null
  /** Whether a node without certificates may listen on addresses that other machines reach. */
  readonly insecure: boolean
  /** Address for the other nodes, `host:port`. */
  readonly listen: string
  /** Address for clients, `host:port`; empty: no client port. */
  readonly clientListen: string
  /** Addresses of the admin listener; empty: none; null: the default one. */
  readonly adminListen: readonly string[] | null
  /** All members, sorted by name, this node among them. */
  readonly members: readonly Member[]
  /** Where a cluster to join may be found; empty: the node waits for an invitation; null: the members say. */
  readonly join: readonly string[] | null
  readonly partitions: readonly string[]
  /** Who writes, with what it may write; others may appear, too. */
  readonly tenants: Readonly<Record<string, TenantSettings>>
  /** What the node may lose together with others of the same name, such as a data centre; empty: nobody said. */
  readonly zone: string
  readonly options: Options
}

/** The settings of a node, with the sentence that documentation and `--help` show. */
export const settingTable = {
  cluster: 'Name of the cluster; nodes of another cluster are refused.',
  nodeId: 'Name of this node, one of the members.',
  dataDir: 'Directory of this node; created when missing.',
  walDir: 'Directory for the logs; defaults to dataDir.',
  snapshotDir: 'Directory for the snapshots; defaults to dataDir.',
  keysFile: 'Key file from `clustor keys create`; without it, data is not encrypted.',
  backupTo: 'Backup destination: a directory, or `s3://BUCKET/PREFIX?endpoint=URL`.',
  identity:
    'Directory that `clustor security issue` made for this node: cert.pem, key.pem, ca.pem.',
  tlsCertFile: 'Certificate of this node, PEM; in a file `certFile` of `[tls]`.',
  tlsKeyFile: 'Its key, PEM; `keyFile` of `[tls]`.',
  tlsCaFile: 'Authorities that are trusted, PEM; `caFile` of `[tls]`.',
  tlsRevokedFile: 'Serial numbers of revoked certificates, one a line; `revokedFile` of `[tls]`.',
  tlsNodes:
    "With an external CA: the nodes' certificate names, comma-separated; `nodes` of `[tls]`.",
  insecure: 'true: allow non-loopback addresses without TLS.',
  listen: 'Address for the other nodes, host:port; by default the one in the members table.',
  clientListen:
    'Address for clients, host:port, or `none`; by default the one in the members table.',
  adminListen:
    'Address for probes, metrics and administration, or several with commas; `none` for no such listener; by default 127.0.0.1:26020, or a free port when that is taken.',
  members: 'All nodes of the cluster: name, listen, clientListen.',
  join: 'Peer addresses of a cluster to join; `invitation` waits for `clustor nodes add`.',
  partitions: 'Names of the partitions this cluster replicates.',
  tenants: 'Weights and rate limits of tenants: name=weight/perSecondMax.',
  zone: 'Failure domain of this node, such as a data centre; replicas are spread over zones.',
} as const

/** The name of a setting. */
export type SettingName = keyof typeof settingTable
/** All setting names. */
export const settingNames = Object.keys(settingTable) as SettingName[]

/** Settings and options from one place: a file, the environment, flags. */
export interface ConfigLayer {
  readonly source: (name: string) => string
  readonly settings: Readonly<Record<string, unknown>>
  readonly options: Readonly<Record<string, unknown>>
  /** Only a file has these, and only `clustor/register` mounts them. */
  readonly mounts?: readonly ConfiguredMount[]
  /** Present with `mounts`. */
  readonly application?: ApplicationSettings
  /** What else a misspelt option may have meant. */
  readonly otherNames?: readonly string[]
}

interface Given {
  readonly value: unknown
  readonly source: string
}

/** Merges layers, later ones winning, and checks everything.
 *  @throws ERR_INVALID_ARGUMENT naming setting, value and source; an unknown name with its near miss. */
export function resolveNodeConfig(layers: readonly ConfigLayer[]): NodeConfig {
  const given = mergeSettings([...firstNodeDefaults(layers), ...layers])
  layers.forEach(assertNoSettingAmongOptions)
  const optionLayers: OptionLayer[] = layers.map(({ source, options, otherNames }) => ({
    source,
    otherNames,
    values: options,
  }))
  const options = resolveOptions(optionLayers)
  const nodeId = required(given, 'nodeId', readName)
  const addresses = {
    listen: optional(given, 'listen', readAddress),
    clientListen: optional(given, 'clientListen', readClientAddress),
  }
  const defaults = addresses.clientListen === '' ? { clientListen: 'none' } : {}
  const members = optional(given, 'members', (...found) => readMembers(...found, defaults)) ?? [
    alone(nodeId, addresses),
  ]
  const self = members.find((member) => member.name === nodeId)
  if (self === undefined) throw notAMember(nodeId, members)
  return {
    cluster: required(given, 'cluster', readName),
    nodeId,
    dataDir: required(given, 'dataDir', readDirectory),
    walDir: optional(given, 'walDir', readDirectory) ?? null,
    snapshotDir: optional(given, 'snapshotDir', readDirectory) ?? null,
    keysFile: optional(given, 'keysFile', readDirectory) ?? null,
    backupTo: optional(given, 'backupTo', readDirectory) ?? null,
    tls: readTls(
      (name) => optional(given, name, readDirectory),
      optional(given, 'tlsNodes', readTexts),
    ),
    insecure: optional(given, 'insecure', readSwitch) ?? false,
    listen: addresses.listen ?? self.listen,
    clientListen: addresses.clientListen ?? self.clientListen,
    adminListen: optional(given, 'adminListen', readAdminAddresses) ?? null,
    members,
    join: optional(given, 'join', readJoin) ?? null,
    partitions: optional(given, 'partitions', readNames) ?? ['default'],
    tenants: optional(given, 'tenants', readTenants) ?? {},
    zone: optional(given, 'zone', readName) ?? '',
    options,
  }
}

/** An application with mounts and without other nodes is the first node of its cluster. */
function firstNodeDefaults(layers: readonly ConfigLayer[]): ConfigLayer[] {
  const hasPeers = layers.some(({ settings }) => 'members' in settings || 'join' in settings)
  if (hasPeers || layers.every(({ mounts }) => mounts === undefined)) return []
  const settings = { nodeId: 'n1', listen: '127.0.0.1:26021', clientListen: '127.0.0.1:26031' }
  return [{ source: () => 'the defaults', settings, options: {} }]
}

function mergeSettings(layers: readonly ConfigLayer[]): Map<string, Given> {
  const merged = new Map<string, Given>()
  const known = new Set<string>(settingNames)
  for (const { source, settings } of layers) {
    for (const [name, value] of Object.entries(settings)) {
      if (value === undefined) continue
      if (!known.has(name)) throw unknownSetting(name, source(name))
      merged.set(name, { value, source: source(name) })
    }
  }
  return merged
}

function optional<Value>(
  given: ReadonlyMap<string, Given>,
  name: SettingName,
  read: (name: string, value: unknown, source: string) => Value,
): Value | undefined {
  const found = given.get(name)
  return found === undefined ? undefined : read(name, found.value, found.source)
}

function required<Value>(
  given: ReadonlyMap<string, Given>,
  name: SettingName,
  read: (name: string, value: unknown, source: string) => Value,
): Value {
  const value = optional(given, name, read)
  if (value !== undefined) return value
  throw new ClustorError('ERR_INVALID_ARGUMENT', `${name} is missing: ${settingTable[name]}`, {
    fields: { setting: name },
  })
}

/** A cluster of one node needs no members table, only its own addresses. */
function alone(name: string, addresses: Partial<MemberInput>): Member {
  const { listen, clientListen } = addresses
  if (listen !== undefined && clientListen !== undefined) {
    return { name, listen, clientListen, replica: 1, joins: false }
  }
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    'members is missing; a node without members needs both listen and clientListen',
    { fields: { setting: 'members' } },
  )
}

function unknownSetting(name: string, source: string): ClustorError {
  const isOption = optionNames.some((option) => option === name)
  const message = isOption
    ? `${name} in ${source} is an option: it belongs under [options]`
    : `unknown setting ${name} in ${source}${didYouMean(name, settingNames)}`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { setting: name, source } })
}

/** A line that is added at the end of a file falls under its last table. */
function assertNoSettingAmongOptions({ options, source }: ConfigLayer): void {
  const setting = [...settingNames, ...applicationSettingNames].find((name) => name in options)
  if (setting === undefined) return
  const message = `${setting} in ${source(setting)} is misplaced: it belongs at the top of the file, before any table`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { setting } })
}

function notAMember(nodeId: string, members: readonly Member[]): ClustorError {
  const names = members.map((member) => member.name).join(', ')
  const message = `nodeId ${nodeId} is not one of the members (${names})`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, {
    fields: { setting: 'nodeId', value: nodeId },
  })
}
