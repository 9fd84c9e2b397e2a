import { clusterRoutes } from './cluster-routes.js'
import { consoleRoutes } from './console-routes.js'
import { eventRoutes } from './event-routes.js'
import { feedRoutes } from './feed-routes.js'
import { openApi } from './open-api.js'
import { operationRoutes } from './operation-routes.js'
import { probeRoutes } from './probe-routes.js'
import type { Route } from './route.js'
import { securityRoutes } from './security-routes.js'
import { seedAdminRoutes } from './seed-admin-routes.js'
import { seedRoutes } from './seed-routes.js'
import { shrinkRoutes } from './shrink-routes.js'
import { statusRoutes } from './status-routes.js'
import type { AdminSubject } from './subject.js'

/** Every route of clustor itself. */
export function ownRoutes(subject: AdminSubject): readonly Route[] {
  const routes: readonly Route[] = [
    ...probeRoutes(subject),
    ...statusRoutes(subject),
    ...clusterRoutes(subject),
    ...securityRoutes(subject),
    ...operationRoutes(subject),
    ...eventRoutes(subject),
    ...feedRoutes(subject),
    ...consoleRoutes(subject),
    ...seedRoutes(subject),
    ...seedAdminRoutes(subject),
    ...shrinkRoutes(subject),
    {
      method: 'get',
      path: '/v1/openapi.json',
      role: 'observer',
      summary: 'The OpenAPI description of these routes.',
      handle: () => openApi(routes),
    },
  ]
  return routes
}
