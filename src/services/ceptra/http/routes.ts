import { limitBodies } from 'clustor/admin'
import type { FastifyInstance } from 'fastify'
import type { Services } from '../node/services.js'
import { appendRoutes } from './append.js'
import { definitionRoutes } from './definitions.js'
import { eventRoutes } from './events.js'
import { operatorRoutes } from './operator.js'
import { otlpRoutes } from './otlp.js'
import { peerRoutes } from './peers.js'
import { probeRoutes } from './probes.js'
import { recoveryRoutes } from './recovery.js'
import { sendError, takeText } from './request.js'
import { warnOfUnknownFields } from './request-fields.js'
import { settingsRoutes } from './settings.js'

/** Everything that ceptra answers on the admin listener of its node, as one plugin.
 *  @param services throws while the node opens. */
export const routes =
  (services: () => Services) =>
  (app: FastifyInstance): void => {
    app.setErrorHandler(sendError)
    limitBodies(app)
    takeText(app)
    warnOfUnknownFields(app)
    for (const add of [
      appendRoutes,
      definitionRoutes,
      eventRoutes,
      operatorRoutes,
      otlpRoutes,
      probeRoutes,
      peerRoutes,
      recoveryRoutes,
      settingsRoutes,
    ]) {
      add(app, services)
    }
  }
