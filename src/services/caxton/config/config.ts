import { readFileSync } from 'node:fs'
import { didYouMeanKey, parseDuration } from 'clustor/service'
import { electionTimeoutRange, isElectionTimeout } from './elections.js'
import { settings } from './settings.js'
import type { SettingName, Settings, Source } from './settings.js'
import { parseWithVariables, substitute } from './variables.js'
import { decodeYaml, parseYaml, valueOf } from './yaml-file.js'
import type { UsageOf } from './yaml-file.js'

/** A configuration in force, and where each value came from. */
export interface Config {
  readonly values: Settings
  readonly sources: Readonly<Record<SettingName, Source>>
}

export class ConfigError extends Error {
  readonly code = 'ERR_CONFIG'
}

const names = Object.keys(settings) as SettingName[]

/** Puts flags over a file over the defaults. @throws ConfigError for an unknown key, a wrong value, a missing variable. */
export function resolveConfig(
  file: string | null,
  flags: Partial<Settings> = {},
  environment: NodeJS.ProcessEnv = process.env,
): Config {
  const given = file === null ? {} : readConfigFile(file, environment)
  const entries = names.map((name) => {
    if (flags[name] !== undefined) return [name, flags[name], 'flag'] as const
    if (name in given) return [name, given[name], 'file'] as const
    return [name, settings[name].fallback, 'default'] as const
  })
  return {
    values: Object.fromEntries(entries.map(([name, value]) => [name, value])) as Settings,
    sources: Object.fromEntries(entries.map(([name, , source]) => [name, source])) as Record<
      SettingName,
      Source
    >,
  }
}

/** The settings of one file, `${VAR}` replaced. */
export function readConfigFile(
  file: string,
  environment: NodeJS.ProcessEnv = process.env,
): Partial<Record<SettingName, unknown>> {
  const found: Partial<Record<SettingName, unknown>> = {}
  flatten(parseFile(file, environment), '', (key, value) => {
    const name = names.find((candidate) => candidate === key)
    if (name === undefined)
      throw new ConfigError(`${file}: there is no setting ${key}${didYouMeanKey(key, names)}`)
    found[name] = readValue(name, value, file)
  })
  return found
}

function parseFile(file: string, environment: NodeJS.ProcessEnv): unknown {
  const text = decodeYaml(readFileSync(file))
  const expand = (part: string): string =>
    substitute(part, environment, (variable) => {
      throw new ConfigError(
        `${file} uses \${${variable}}, which is not set in the environment; set it, or write \${${variable}:-default}`,
      )
    })
  const isTyped = (key: string): boolean =>
    key === '' ||
    names.some((name) =>
      name === key ? settings[name].kind !== 'text' : name.startsWith(`${key}.`),
    )
  // Earlier releases substituted before parsing, so a variable may stand for whole lines.
  const document = parseWithVariables(text, { expand, isTyped }) ?? parseYaml(expand(text))
  try {
    return valueOf(document, file, usageOf)
  } catch (error) {
    throw new ConfigError(`${file} is not valid YAML: ${(error as Error).message}`)
  }
}

/** Any text may be a credential, and a node's warnings go to its log. An empty setting has its default. */
const usageOf: UsageOf = (path, value) => {
  const key = `${path.join('.')}.`
  const name = names.find((each) => key.startsWith(`${each}.`))
  const isText = name !== undefined && ['text', 'list', 'map'].includes(settings[name].kind)
  return isText && typeof value !== 'object' ? 'secret' : 'other'
}

function flatten(tree: unknown, prefix: string, add: (key: string, value: unknown) => void): void {
  if (tree === null || tree === undefined) return
  const isKnown = prefix in settings
  if (typeof tree !== 'object' || Array.isArray(tree) || isKnown) {
    add(prefix, tree)
    return
  }
  for (const [key, value] of Object.entries(tree)) {
    flatten(value, prefix === '' ? key : `${prefix}.${key}`, add)
  }
}

function readValue(name: SettingName, value: unknown, file: string): unknown {
  const wrong = (expected: string): ConfigError =>
    new ConfigError(`${file}: ${name} is ${JSON.stringify(value)}; it must be ${expected}`)
  if (
    name === 'coordination.cluster.election_timeout' &&
    !isElectionTimeout(durationMs(value) ?? 0)
  )
    throw wrong(electionTimeoutRange)
  switch (settings[name].kind) {
    case 'text':
      if (typeof value === 'string' || typeof value === 'number') return String(value)
      throw wrong('text')
    case 'number':
      if (typeof value === 'number') return value
      throw wrong('a number')
    case 'boolean':
      if (typeof value === 'boolean') return value
      throw wrong('true or false')
    case 'duration':
      return durationMs(value) ?? fail(wrong('a duration such as 200ms, 5s, 10m, 24h or 30d'))
    case 'list':
      return Array.isArray(value) ? value.map(String) : fail(wrong('a list'))
    case 'map':
      return typeof value === 'object' ? value : fail(wrong('a map'))
  }
}

function fail(error: Error): never {
  throw error
}

/** `200ms`, `5s`, `10m`, `24h`, `30d`, or a number of ms. @returns null for anything else. */
export function durationMs(value: unknown): number | null {
  if (typeof value === 'number') return value
  // Text needs a unit: whoever types `--last 60` does not mean milliseconds.
  const hasUnit = typeof value === 'string' && /[a-z]$/.test(value)
  return hasUnit ? parseDuration(value, { fractions: true }) : null
}
