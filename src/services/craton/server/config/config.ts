import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { didYouMeanKey } from 'clustor/service'
import { parse } from 'smol-toml'
import type { Key } from './config-keys.js'
import { ConfigError, configKeys } from './config-keys.js'

type Table = typeof configKeys
type SectionName = keyof Table

/** Every key of the configuration, read and with its default. */
export type Config = {
  readonly [Section in SectionName]: {
    readonly [Name in keyof Table[Section]]: Table[Section][Name] extends Key<infer Value>
      ? Value
      : never
  }
}

/** What flags say, as `section.key`. */
export type Overrides = Readonly<Record<string, string | number | undefined>>

export const defaultConfigFile = '/etc/craton/config.toml'

/** Offsets in a segment have 32 bits, and appends under way still go into one that is full. */
const segmentBytesMax = 2 ** 31

/** Names that the guide gives to variables; every other key is CRATON_SECTION_KEY. */
const shortVariables: Readonly<Record<string, string>> = {
  'server.node_id': 'CRATON_NODE_ID',
  'server.bind_address': 'CRATON_BIND_ADDRESS',
  'storage.data_dir': 'CRATON_DATA_DIR',
  'telemetry.log_level': 'CRATON_LOG_LEVEL',
}

interface Layer {
  readonly source: string
  /** By `section.key`. */
  readonly values: Readonly<Record<string, unknown>>
}

/** Merges defaults, file, environment and flags; each wins over the ones before.
 *  @throws ConfigError with every mistake that there is. */
export function loadConfig(
  file: string | undefined,
  environment: Readonly<Record<string, string | undefined>>,
  flags: Overrides,
): Config {
  const layers = [
    readFileLayer(file),
    { source: 'the environment', values: environmentValues(environment) },
    { source: 'the command line', values: flags },
  ]
  const problems = unknownKeys(layers[0] as Layer)
  const config = Object.fromEntries(
    Object.entries(configKeys).map(([section, keys]) => [
      section,
      readSection(section, keys, layers, problems),
    ]),
  ) as Config
  problems.push(...contradictions(config, layers[0] as Layer))
  if (problems.length > 0) throw new ConfigError(problems)
  return layers.some(({ values }) => values['server.http_address'] !== undefined)
    ? config
    : withProbesBesideApi(config)
}

/** Probes come from where clients come from. */
function withProbesBesideApi(config: Config): Config {
  const { bind_address: api, http_address: usual } = config.server
  const address = api.replace(/:\d+$/, usual.slice(usual.lastIndexOf(':')))
  return { ...config, server: { ...config.server, http_address: address } }
}

function readFileLayer(file: string | undefined): Layer {
  const name = file ?? defaultConfigFile
  if (file === undefined && !existsSync(name)) return { source: name, values: {} }
  let tables: Record<string, unknown>
  try {
    tables = parse(new TextDecoder().decode(readFileSync(name)))
  } catch (error) {
    throw new ConfigError([`${name} cannot be read: ${(error as Error).message}`])
  }
  const values = Object.entries(tables).flatMap(([section, table]) =>
    typeof table === 'object' && table !== null && !Array.isArray(table)
      ? Object.entries(table).map(([key, value]) => [`${section}.${key}`, value] as const)
      : [[section, table] as const],
  )
  return { source: name, values: Object.fromEntries(values) }
}

function environmentValues(
  environment: Readonly<Record<string, string | undefined>>,
): Record<string, unknown> {
  const variables = allNames().map((name) => {
    const long = `CRATON_${name.replace('.', '_').toUpperCase()}`
    return [name, environment[shortVariables[name] ?? long] ?? environment[long]]
  })
  return Object.fromEntries(variables) as Record<string, unknown>
}

function readSection(
  section: string,
  keys: Readonly<Record<string, Key<unknown>>>,
  layers: readonly Layer[],
  problems: string[],
): Record<string, unknown> {
  const entries = Object.entries(keys).map(([name, key]) => {
    const full = `${section}.${name}`
    const layer = layers.findLast(({ values }) => values[full] !== undefined)
    if (layer === undefined) return [name, key.default]
    const given = layer.values[full]
    const value = key.read(given)
    if (value === undefined) {
      problems.push(
        `${full} in ${layer.source} is ${name === 'postgres_url' ? 'malformed' : JSON.stringify(given)}; it must be ${key.expected}`,
      )
    }
    return [name, value ?? key.default]
  })
  return Object.fromEntries(entries) as Record<string, unknown>
}

const allNames = (): string[] =>
  Object.entries(configKeys).flatMap(([section, keys]) =>
    Object.keys(keys).map((key) => `${section}.${key}`),
  )

function unknownKeys({ source, values }: Layer): string[] {
  const known = new Set(allNames())
  return Object.keys(values)
    .filter((name) => !known.has(name))
    .map((name) => `${source} has the unknown key ${name}${didYouMeanKey(name, [...known])}`)
}

/** What no single key can tell. */
function contradictions(config: Config, file: Layer): string[] {
  const { storage, consensus, security, encryption } = config
  const problems: string[] = []
  const inFile = file.values['storage.data_dir']
  if (typeof inFile === 'string' && !path.isAbsolute(inFile)) {
    problems.push(`storage.data_dir in ${file.source} is ${inFile}; it must be an absolute path`)
  }
  if (storage.data_dir === '') {
    problems.push('storage.data_dir is missing; say --data-dir PATH or set it in the configuration')
  }
  if (storage.segment_size > segmentBytesMax)
    problems.push('storage.segment_size must be at most 2GB')
  if (consensus.election_timeout_min > consensus.election_timeout_max) {
    problems.push('consensus.election_timeout_min is above consensus.election_timeout_max')
  }
  if (consensus.heartbeat_interval >= consensus.election_timeout_min) {
    problems.push('consensus.heartbeat_interval must be below consensus.election_timeout_min')
  }
  if ((security.tls_cert === '') !== (security.tls_key === '')) {
    problems.push('security.tls_cert and security.tls_key belong together; one of them is missing')
  }
  if (security.require_client_cert && security.tls_ca === '') {
    problems.push('security.require_client_cert needs security.tls_ca, which signs the clients')
  }
  if (encryption.enabled && encryption.kms_provider !== 'local' && encryption.kms_key_id === '') {
    problems.push(`encryption.kms_provider ${encryption.kms_provider} needs encryption.kms_key_id`)
  }
  const { region: own, regions, tenants } = config.directory
  for (const [tenant, region] of Object.entries(tenants)) {
    if (region === own || Array.isArray(regions[String(region)])) continue
    problems.push(
      `directory.tenants.${tenant} is ${String(region)}, which has no list of addresses in directory.regions`,
    )
  }
  return problems
}

/** Whether an account on this machine is served without credentials. */
export const trustsLoopback = ({ auth, security }: Config): boolean =>
  auth.mode !== 'api-key' && !security.require_client_cert

/** The configuration as it may be shown. */
export function withoutSecrets(config: Config): Config {
  if (config.projections.postgres_url === '') return config
  const url = new URL(config.projections.postgres_url)
  if (url.password !== '') url.password = 'REDACTED'
  if (url.searchParams.has('password')) url.searchParams.set('password', 'REDACTED')
  return { ...config, projections: { ...config.projections, postgres_url: url.href } }
}
