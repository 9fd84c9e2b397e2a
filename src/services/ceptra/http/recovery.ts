import type { FastifyInstance } from 'fastify'
import { assertMayForce, inspectLogs } from '../cluster/recovery.js'
import type { Services } from '../node/services.js'
import { admin, Fields } from './request.js'

/** What `dr_cutover` and `bootstrapper` ask of a node. */
export function recoveryRoutes(app: FastifyInstance, services: () => Services): void {
  app.post('/admin/cutover', admin('cutover'), async (request) => {
    const fields = new Fields(request, ['epoch', 'routes'])
    const cutover = { epoch: fields.number('epoch'), routes: fields.texts('routes') }
    await services().node.control.cutOver(cutover)
    return cutover
  })

  app.post('/admin/voters', admin('chooseVoters'), async (request) => {
    const voters = new Fields(request, ['voters']).texts('voters')
    await services().node.control.chooseVoters(voters)
    return { voters }
  })

  app.get('/admin/logs', () => inspectLogs(services().dataDir, services().partitions.names))

  app.post('/admin/force-recovery', admin('forceRecovery'), async (_, reply) => {
    const { node, partitions, forceRecovery } = services()
    await assertMayForce(node, partitions)
    reply.raw.once('finish', forceRecovery)
    return reply.status(202).send({ node: node.nodeId })
  })
}
