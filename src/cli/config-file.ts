/** Finds the configuration file of this machine's node. */
import { readFileSync } from 'node:fs'

import { environmentLayer, fileLayer } from '../config/config-layers.js'
import type { ConfiguredMount } from '../config/mounts.js'
import { resolveNodeConfig } from '../config/node-config.js'
import type { NodeConfig } from '../config/node-config.js'

/** The node that runs inside an application. */
export interface ApplicationConfig {
  readonly node: NodeConfig
  readonly mounts: readonly ConfiguredMount[]
}

/** Where packages of clustor put the configuration of a node. */
export const usualConfigFile = '/etc/clustor/clustor.toml'
const applicationConfigFile = 'clustor.toml'

/** That of CLUSTOR_CONFIG, or else an application's file in the working directory, or else the usual one. It may not exist. */
export const configFileOf = (environment: NodeJS.ProcessEnv): string =>
  environment['CLUSTOR_CONFIG'] ??
  (namesMounts(textOf(applicationConfigFile)) ? applicationConfigFile : usualConfigFile)

/** @returns null unless the file has mounts. @throws ERR_INVALID_ARGUMENT */
export function readApplicationConfig(environment: NodeJS.ProcessEnv): ApplicationConfig | null {
  const file = configFileOf(environment)
  const layer = fileLayer(textOf(file), file)
  const { mounts = [] } = layer
  if (mounts.length === 0) return null
  return { node: resolveNodeConfig([layer, environmentLayer(environment)]), mounts }
}

/** Whether the file mounts a partition. @throws ERR_INVALID_ARGUMENT */
export function isMounted(partition: string, environment: NodeJS.ProcessEnv): boolean {
  const file = configFileOf(environment)
  const text = textOf(file)
  return (
    namesMounts(text) &&
    (fileLayer(text, file).mounts ?? []).some((mount) => mount.partition === partition)
  )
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
