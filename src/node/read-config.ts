import { ClustorError } from '../base/errors.js'
import { aliasLayer } from '../config/config-layers.js'
import { resolveNodeConfig, settingNames } from '../config/node-config.js'
import type { NodeConfig } from '../config/node-config.js'
import { retiredWarnings } from '../config/resolve.js'
import { flattenTls } from '../config/tls-settings.js'
import type { NodeOptions } from './node-options.js'

/** The options of `Node.open` that are not part of `NodeConfig`. */
const programOptions = [
  'onProblem',
  'keys',
  'admin',
  'logger',
  'registry',
  'machines',
  'gates',
  'adopt',
  'rejoinWhenStale',
  'votersMax',
] as const

type ConfigInput = Omit<NodeOptions, (typeof programOptions)[number]>

/** The options of `Node.open`, over those of the environment. @throws ERR_INVALID_ARGUMENT naming the option. */
export function readConfig({ credentials, ...options }: ConfigInput): NodeConfig {
  const given = credentials === undefined ? options : { ...options, tls: credentials.files }
  const known = new Set<string>(settingNames)
  const entries = Object.entries(flattenTls({ ...given }, 'Node.open'))
  for (const warning of retiredWarnings({ source: 'Node.open', values: given })) {
    process.emitWarning(warning, 'DeprecationWarning')
  }
  const { source, values } = aliasLayer(process.env)
  return resolveNodeConfig([
    { source, settings: {}, options: values },
    {
      source: () => 'Node.open',
      settings: Object.fromEntries(entries.filter(([name]) => known.has(name))),
      options: Object.fromEntries(entries.filter(([name]) => !known.has(name))),
      otherNames: [...settingNames, ...programOptions],
    },
  ])
}

/** @throws ERR_INVALID_ARGUMENT for an option that needs a control plane, on a node that may have none. */
export function assertControlOptions(given: NodeOptions, { options }: NodeConfig): void {
  const hasMachines = Object.keys(given.machines ?? {}).length > 0
  for (const name of ['adopt', 'rejoinWhenStale'] as const) {
    const value: unknown = given[name] ?? false
    if (typeof value !== 'boolean') throw invalid(`${name} in Node.open must be true or false`)
    if (value && !hasMachines) throw invalid(`${name} needs machines in Node.open`)
  }
  const { votersMax = 1 } = given
  if (!Number.isSafeInteger(votersMax) || votersMax < 1) {
    throw invalid('votersMax in Node.open must be a whole number of at least 1')
  }
  if (options.readGate === 'proven' && (given.machines === undefined || given.adopt === true)) {
    throw invalid(
      'readGate "proven" needs a control plane: open the node with machines, and without adopt',
    )
  }
}

const invalid = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
