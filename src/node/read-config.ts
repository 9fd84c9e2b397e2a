import { aliasLayer } from '../config/config-layers.js'
import { resolveNodeConfig, settingNames } from '../config/node-config.js'
import type { NodeConfig } from '../config/node-config.js'
import { retiredWarnings } from '../config/resolve.js'
import { flattenTls } from '../config/tls-settings.js'
import type { NodeOptions } from './node-options.js'

type ConfigInput = Omit<
  NodeOptions,
  'onProblem' | 'keys' | 'admin' | 'logger' | 'registry' | 'machines' | 'gates'
>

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
    },
  ])
}
