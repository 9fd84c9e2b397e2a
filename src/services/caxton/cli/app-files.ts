import { readFile, stat } from 'node:fs/promises'
import path from 'node:path'
import type { GivenAgent } from '../agents/deploy.js'
import { ConfigError } from '../config/config.js'
import { substitute } from '../config/variables.js'
import { decodeYaml, parseYaml, valueOf } from '../config/yaml-file.js'
import type { UsageOf } from '../config/yaml-file.js'
import { bundle } from './bundle.js'
import { isRemote, readRemote } from './remote-agent.js'

export interface DeployFlags {
  readonly name?: string
  readonly priority?: string
  readonly capabilities?: readonly string[]
  readonly hosts?: readonly string[]
  readonly memory?: number
  readonly fast?: boolean
  readonly sessionKeys?: boolean
  readonly cancelWithCaller?: boolean
  readonly header?: readonly string[]
}

/** What `app.yaml` says: agents by name, each with its file. */
interface AppFile {
  readonly app?: string
  readonly restart?: string
  readonly agents?: Readonly<Record<string, Omit<GivenAgent, 'name' | 'code'> & { file?: string }>>
}

/** Reads a file or an app's folder for deployment. Scripts are bundled here, with what they import. */
export async function readApp(source: string, flags: DeployFlags = {}): Promise<GivenAgent[]> {
  return (await readAgents(source, flags)).map((agent) => withFlags(agent, flags))
}

/** Flags hold for every agent of an app, and stand above its file. */
function withFlags(
  agent: GivenAgent,
  { priority, capabilities, hosts, memory, fast, sessionKeys, cancelWithCaller }: DeployFlags,
): GivenAgent {
  const limits = memory === undefined ? undefined : { ...agent.limits, memoryBytes: memory }
  const given = Object.entries({
    priority,
    capabilities,
    hosts: hosts?.map(grantOf),
    fast,
    sessionKeys,
    cancelWithCaller,
    limits,
  }).filter(([, value]) => value !== undefined)
  return { ...agent, ...Object.fromEntries(given) }
}

async function readAgents(source: string, flags: DeployFlags): Promise<GivenAgent[]> {
  if (isRemote(source)) return [await readRemote(source, flags)]
  const found = await stat(source).catch(() => null)
  if (found === null) throw new ConfigError(`there is no file or folder ${source}`)
  if (!found.isDirectory()) return [await readSingle(source, flags)]
  const file = path.join(source, 'app.yaml')
  const bytes = await readFile(file).catch(() => {
    throw new ConfigError(`${source} has no app.yaml`)
  })
  const {
    app = path.basename(path.resolve(source)),
    restart = 'one-for-one',
    agents,
    ...others
  } = parseAppFile(file, decodeYaml(bytes))
  // As in a Compose file, a key that begins with `x-` is a place for anchors.
  const unknown = Object.keys(others).find((key) => !key.startsWith('x-'))
  if (unknown !== undefined)
    throw new ConfigError(`${file}: there is no key ${unknown}; known are app, restart and agents`)
  const strategy = strategies.get(restart)
  if (strategy === undefined)
    throw new ConfigError(`${file}: restart must be one of ${[...strategies.keys()].join(', ')}`)
  const names = Object.keys(agents ?? {})
  return Promise.all(
    names.map(async (name, position) => {
      const { file: code, ...given } = { ...agents?.[name] }
      if (code === undefined) throw new ConfigError(`${file}: agent ${name} names no file`)
      return {
        ...withVariables({ restarts: strategy(names, position), ...given, name, app }),
        code: await loadCode(path.join(source, code)),
      }
    }),
  )
}

function parseAppFile(file: string, text: string): AppFile {
  try {
    return valueOf(parseYaml(text), file, usageOf) ?? {}
  } catch (error) {
    throw new ConfigError(`${file} is not valid YAML: ${(error as Error).message}`)
  }
}

/** These settings take any value as text. The node refuses a wrong type in the others. */
const usageOf: UsageOf = ([section, , setting, ...keys], value) => {
  if (section !== 'agents') return 'other'
  if (setting === 'secrets') return keys.length === 2 ? 'secret' : 'other'
  const isText =
    (setting === 'env' && keys.length === 1) || (setting === 'hosts' && !Array.isArray(value))
  return isText || typeof value === 'string' ? 'text' : 'other'
}

/** The other agents that restart when the one at a position fails. */
const strategies = new Map<string, (names: string[], position: number) => string[]>([
  ['one-for-one', () => []],
  ['one-for-all', (names, position) => names.toSpliced(position, 1)],
  ['rest-for-one', (names, position) => names.slice(position + 1)],
])

/** A host whose variable is not set is left out with its secrets, so that an app can have optional services. */
function withVariables(agent: GivenAgent): GivenAgent {
  const { hosts = [], env, secrets } = agent
  const granted = Object.entries(secrets ?? {}).filter(([host]) => grantOf(host) !== '')
  return {
    ...agent,
    env: expand(env ?? {}, warnUnset),
    hosts: [hosts]
      .flat()
      .map(grantOf)
      .filter((host) => host !== ''),
    secrets: Object.fromEntries(
      granted.map(([host, headers]) => [grantOf(host), expand(headers, missingSecret)]),
    ),
  }
}

/** A URL grants its origin. */
function grantOf(given: string): string {
  const { host = '' } = expand({ host: given }, warnUnset)
  return isRemote(host) ? new URL(host).origin : host
}

async function readSingle(file: string, flags: DeployFlags): Promise<GivenAgent> {
  const name = flags.name ?? path.basename(file).replace(/\.[^.]+$/, '')
  return {
    name,
    code: await loadCode(file),
  }
}

/** `${VAR}` is taken from the environment of who deploys. */
function expand(
  env: Readonly<Record<string, string | number | boolean>>,
  unset: (variable: string) => string,
): Record<string, string> {
  return Object.fromEntries(
    Object.entries(env).map(([name, value]) => [
      name,
      substitute(String(value), process.env, unset),
    ]),
  )
}

const warned = new Set<string>()

/** Not an error, because existing apps rely on the empty text. */
function warnUnset(variable: string): string {
  if (!warned.has(variable)) {
    console.error(
      `warning: \${${variable}} is not set and counts as empty; set it, or write \${${variable}:-} if it is optional`,
    )
  }
  warned.add(variable)
  return ''
}

function missingSecret(variable: string): never {
  throw new ConfigError(`a secret in app.yaml needs the environment variable ${variable}; set it`)
}

/** The code of an agent's file in base64, a script with what it imports. */
export async function loadCode(file: string): Promise<string> {
  if (file.endsWith('.wasm')) return (await readFile(file)).toString('base64')
  return bundle(file, { entryPoints: [file] })
}
