import type { FastifyInstance } from 'fastify'
import { version } from '../../core/version.js'
import { refuseForeignCaller } from '../api/admission.js'
import { clusterStatus } from '../cluster/cluster-status.js'
import { readMasterKeyFile } from '../cluster/open-master-key.js'
import { withoutSecrets } from '../config/config.js'
import type { Services } from '../services.js'
import { nodeStatus } from '../cluster/status.js'

const operate = { config: { access: 'operate' } } as const
const audited = { config: { isAudited: true } }

/** How the node and the cluster are. */
export function adminRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { replica, scrubber, writer } = services
  return async (app) => {
    app.get('/v1/status', operate, () => ({ ...nodeStatus(services), version }))
    app.get('/status', { config: { access: 'public' } }, () => nodeStatus(services))
    app.get('/v1/cluster', operate, () => clusterStatus(services))
    app.post('/v1/cluster/finalize', () => replica.node.cluster.finalizeUpgrade())
    app.get('/v1/configuration', () => withoutSecrets(services.config))
    app.get('/v1/master-key', audited, ({ raw, headers }, reply) => {
      refuseForeignCaller(services.gate.callerOf(raw.socket, headers))
      return reply.type('text/plain').send(readMasterKeyFile(services.config))
    })
    app.post('/v1/log/seal', { config: { leader: true, access: 'operate' } }, async () => {
      await writer.sealSegment()
      return { segments: replica.log.end.segment }
    })
    app.post('/v1/log/repair', operate, () => scrubber.repairAll())
    await Promise.resolve()
  }
}
