/** The settings that nodes compare with each other. A difference is reported and never refused, so that rolling changes work. */
import type { NodeConfig } from './node-config.js'
import type { OptionRow } from './option-rows.js'
import { optionNames, optionTable } from './options.js'
import { formatOption } from './resolve.js'

/** The options that the table marks with `compared`. */
export const comparedOptions = optionNames.filter(
  (name) => (optionTable[name] as OptionRow).isCompared === true,
)

/** Each value as it is shown to people, by the name of its setting. */
export type ComparedSettings = Readonly<Record<string, string>>

export const notSet = 'not set'

/** What a program can also pass as objects, which are not part of the configuration. */
interface Given {
  readonly hasKeys: boolean
  readonly hasCertificates: boolean
  readonly votersMax: number
}

/** Paths of keys and certificates may differ, so only their use is compared. */
export function comparedSettings(config: NodeConfig, given: Given): ComparedSettings {
  const options = comparedOptions.map((name): [string, string] => [
    name,
    formatOption(optionTable[name], config.options[name]),
  ])
  return {
    keysFile: given.hasKeys ? 'set' : notSet,
    tls: given.hasCertificates ? 'set' : notSet,
    backupTo: config.backupTo === null ? notSet : withoutSecrets(config.backupTo),
    tenants: describeTenants(config.tenants),
    votersMax: String(given.votersMax),
    ...Object.fromEntries(options),
  }
}

/** Nodes may reach one bucket through different endpoints, whose addresses may hold credentials. */
const withoutSecrets = (place: string): string =>
  (place.includes('://') ? place.replace(/\?.*|(?<=\/\/)[^/]*@/g, '') : place).replace(/\/+$/, '')

function describeTenants(tenants: NodeConfig['tenants']): string {
  const rows = Object.entries(tenants).map(
    ([name, { weight, perSecondMax }]) =>
      `${name}=${weight}${perSecondMax === null ? '' : `/${perSecondMax}`}`,
  )
  return rows.length === 0 ? notSet : rows.sort().join(',')
}
