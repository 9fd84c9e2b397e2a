import { CaxtonError } from '../base/errors.js'
import type { Settings } from './settings.js'

/** Whoever reaches a node from another machine must show who they are.
 *  @throws before a node listens for nothing. */
export function assertTrust(settings: Settings): void {
  const names = ['coordination.cluster.bind_addr', 'api.listen', 'metrics.listen'] as const
  const open = names.find((name) => !/^(127\.|localhost|\[::1\])/.test(settings[name]))
  if (open === undefined || settings['security.cluster.mtls.enabled']) return
  throw new CaxtonError(
    'ERR_NO_TRUST',
    500,
    `${open} is ${settings[open]}, which other machines reach, and the node has no certificates`,
    {
      help: 'caxton security init-ca --output DIR, then set security.cluster.mtls.enabled and ca_cert; or listen on 127.0.0.1 only',
    },
  )
}
