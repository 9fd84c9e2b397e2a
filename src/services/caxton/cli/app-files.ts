import { readFile, stat } from 'node:fs/promises'
import path from 'node:path'
import { parse } from 'yaml'
import type { GivenAgent } from '../agents/deploy.js'
import { ConfigError } from '../config/config.js'
import { bundle } from './bundle.js'
import { isRemote, readRemote } from './remote-agent.js'

export interface DeployFlags {
  readonly name?: string
  readonly priority?: string
  readonly capabilities?: readonly string[]
  readonly hosts?: readonly string[]
  readonly memory?: number
  readonly fast?: boolean
  readonly header?: readonly string[]
}

/** What `app.yaml` says: agents by name, each with its file. */
interface AppFile {
  readonly app?: string
  readonly agents?: Readonly<Record<string, Omit<GivenAgent, 'name' | 'code'> & { file?: string }>>
}

/** Reads a file or an app's folder for deployment. Scripts are bundled here, with what they import. */
export async function readApp(source: string, flags: DeployFlags = {}): Promise<GivenAgent[]> {
  return (await readAgents(source, flags)).map((agent) => withFlags(agent, flags))
}

/** Flags hold for every agent of an app, and stand above its file. */
function withFlags(
  agent: GivenAgent,
  { priority, capabilities, hosts, memory, fast }: DeployFlags,
): GivenAgent {
  const limits = memory === undefined ? undefined : { ...agent.limits, memoryBytes: memory }
  const given = Object.entries({ priority, capabilities, hosts, fast, limits }).filter(
    ([, value]) => value !== undefined,
  )
  return { ...agent, ...Object.fromEntries(given) }
}

async function readAgents(source: string, flags: DeployFlags): Promise<GivenAgent[]> {
  if (isRemote(source)) return [await readRemote(source, flags)]
  const found = await stat(source).catch(() => null)
  if (found === null) throw new ConfigError(`there is no file or folder ${source}`)
  if (!found.isDirectory()) return [await readSingle(source, flags)]
  const file = path.join(source, 'app.yaml')
  const text = await readFile(file, 'utf8').catch(() => {
    throw new ConfigError(`${source} has no app.yaml`)
  })
  const { app = path.basename(path.resolve(source)), agents = {} } = (parse(text) ?? {}) as AppFile
  return Promise.all(
    Object.entries(agents).map(async ([name, given]) => {
      const { file: code, ...rest } = { ...given }
      if (code === undefined) throw new ConfigError(`${file}: agent ${name} names no file`)
      return {
        ...rest,
        name,
        app,
        env: expand(rest.env ?? {}, () => ''),
        secrets: Object.fromEntries(
          Object.entries(rest.secrets ?? {}).map(([host, headers]) => [
            host,
            expand(headers, missingSecret),
          ]),
        ),
        code: await loadCode(path.join(source, code)),
      }
    }),
  )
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
      String(value).replace(
        /\$\{(\w+)\}/g,
        (_, variable: string) => process.env[variable] ?? unset(variable),
      ),
    ]),
  )
}

function missingSecret(variable: string): never {
  throw new ConfigError(`a secret in app.yaml needs the environment variable ${variable}; set it`)
}

/** The code of an agent's file in base64, a script with what it imports. */
export async function loadCode(file: string): Promise<string> {
  if (file.endsWith('.wasm')) return (await readFile(file)).toString('base64')
  return bundle(file, { entryPoints: [file] })
}
