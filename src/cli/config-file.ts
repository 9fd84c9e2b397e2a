/** Finds the configuration file of this machine's node. */
import { readFileSync } from 'node:fs'

import type { ApplicationSettings } from '../config/application.js'
import { environmentLayer, fileLayer } from '../config/config-layers.js'
import type { ConfiguredMount } from '../config/mounts.js'
import { resolveNodeConfig } from '../config/node-config.js'
import type { NodeConfig } from '../config/node-config.js'

/** The node that runs inside an application. */
export interface ApplicationConfig extends ApplicationSettings {
  readonly node: NodeConfig
  readonly mounts: readonly ConfiguredMount[]
}

/** What every process with `clustor/register` needs of that configuration, also one whose environment lacks the node's settings. */
export interface ApplicationFile extends Omit<ApplicationConfig, 'node'> {
  readonly dataDir: string
  /** @throws ERR_INVALID_ARGUMENT */
  resolve(): ApplicationConfig
}

/** Where packages of clustor put the configuration of a node. */
export const usualConfigFile = '/etc/clustor/clustor.toml'
const applicationConfigFile = 'clustor.toml'

/** That of CLUSTOR_CONFIG, or else an application's file in the working directory, or else the usual one. It may not exist. */
export const configFileOf = (environment: NodeJS.ProcessEnv): string =>
  environment['CLUSTOR_CONFIG'] ??
  (namesMounts(textOf(applicationConfigFile)) ? applicationConfigFile : usualConfigFile)

/** @returns null unless the file has mounts. @throws ERR_INVALID_ARGUMENT */
export const readApplicationConfig = (environment: NodeJS.ProcessEnv): ApplicationConfig | null =>
  readApplicationFile(environment)?.resolve() ?? null

/** The same, but it leaves the node's settings unchecked. */
export function readApplicationFile(environment: NodeJS.ProcessEnv): ApplicationFile | null {
  const file = configFileOf(environment)
  const layer = fileLayer(textOf(file), file)
  const { mounts = [], application } = layer
  if (application === undefined || mounts.length === 0) return null
  const variable = (name: string): string | undefined =>
    environment[name] === '' ? undefined : environment[name]
  const settings = { ...application, main: variable('CLUSTOR_MAIN') ?? application.main, mounts }
  return {
    ...settings,
    dataDir: variable('CLUSTOR_DATA_DIR') ?? String(layer.settings['dataDir']),
    resolve: () => ({
      ...settings,
      node: resolveNodeConfig([layer, environmentLayer(environment)]),
    }),
  }
}

/** Whether the file mounts a partition. @throws ERR_INVALID_ARGUMENT */
export const isMounted = (partition: string, environment: NodeJS.ProcessEnv): boolean =>
  mountedPartitions(environment).includes(partition)

/** In the order of the file. @throws ERR_INVALID_ARGUMENT */
export function mountedPartitions(environment: NodeJS.ProcessEnv): string[] {
  const file = configFileOf(environment)
  const text = textOf(file)
  const { mounts = [] } = namesMounts(text) ? fileLayer(text, file) : {}
  return mounts.map(({ partition }) => partition)
}

/** It does not parse the text, so that an unrelated file with errors stops no command. */
const namesMounts = (text: string): boolean => /^[ \t[]*mounts\b/m.test(text)

function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}
