import type { FastifyInstance } from 'fastify'
import { parseLine } from '../engine/event.js'
import { lifecycleGate } from '../engine/installed.js'
import type { SettingsChange } from '../engine/settings.js'
import { defaultSettings, patched } from '../engine/settings.js'
import { CeptraError } from '../errors.js'
import type { Services } from '../node/services.js'
import type { WithQuery } from './request.js'
import { bodyOf, observer, operator, wholeNumber } from './request.js'

/** The settings of the cluster, which the log of `p0` holds. */
export function settingsRoutes(app: FastifyInstance, services: () => Services): void {
  const home = () => services().partitions.get('p0')
  const history = async () => {
    await services().partitions.forReading([home()])
    return home().ask('settings', null)
  }
  const propose = async (change: SettingsChange) =>
    (await services().peers.propose(home(), 'settings', JSON.stringify(change))).answer

  app.get('/v1/settings', observer, async () => (await history()).at(-1))
  app.get('/v1/settings/history', observer, history)

  app.post('/v1/settings', operator('changeSettings'), (request) => {
    const patch = parseLine(bodyOf(request))
    // A wrong patch is refused before it is written.
    patched(defaultSettings, patch)
    if ('state_bytes_max' in (patch as object) && !services().node.usesGate(lifecycleGate)) {
      const message = `state_bytes_max needs the feature gate ${lifecycleGate}: upgrade every node, then run \`clustor upgrade finalize\``
      throw new CeptraError('ERR_SETTING', message)
    }
    return propose({ patch })
  })

  app.post<WithQuery>('/v1/settings/rollback', operator('rollBackSettings'), ({ query }) =>
    propose({ rollback: wholeNumber('the version', query['to']) }),
  )
}
