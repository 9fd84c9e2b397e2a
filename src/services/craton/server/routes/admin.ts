import { Readable } from 'node:stream'
import type { FastifyInstance } from 'fastify'
import { isBackedUp } from '../../backup/source.js'
import { version } from '../../core/version.js'
import { clusterStatus } from '../cluster/cluster-status.js'
import { readMasterKeyFile } from '../cluster/open-master-key.js'
import { repairLog } from '../../store/repair.js'
import { segmentCopies } from '../cluster/fetch-segment.js'
import type { Services } from '../services.js'
import { nodeStatus } from '../cluster/status.js'

/** How the node and the cluster are. */
export function adminRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { logger, members, peers, replica, writer } = services
  return async (app) => {
    app.get('/v1/status', () => ({ ...nodeStatus(services), version }))
    app.get('/v1/cluster', () => clusterStatus(services))
    app.get<{ Params: { job: string } }>('/v1/jobs/:job', async ({ params }) => {
      const { nodes } = await clusterStatus(services)
      const left = nodes.filter(({ erased }) => (erased ?? -1) < Number(params.job))
      return { state: left.length === 0 ? 'done' : 'running', nodes: left.map(({ id }) => id) }
    })
    app.get('/v1/configuration', () => services.config)
    app.get('/v1/master-key', (_request, reply) =>
      reply.type('text/plain').send(readMasterKeyFile(services.config)),
    )
    app.get('/v1/backup/state', async (_request, reply) => {
      const { log } = replica
      await log.flush()
      return reply
        .type('application/x-ndjson')
        .send(Readable.from(backupLines(log.state.entries())))
    })
    app.post('/v1/log/seal', { config: { leader: true } }, async () => {
      await writer.sealSegment()
      return { segments: replica.log.end.segment }
    })
    app.post('/v1/log/repair', async () => {
      const repair = await repairLog(replica.log, segmentCopies(members, peers))
      for (const place of repair.repaired) {
        logger.warn({ ...place }, 'Records were damaged, and taken from another node')
      }
      return repair
    })
    await Promise.resolve()
  }
}

async function* backupLines(entries: AsyncIterable<[string, string]>): AsyncGenerator<string> {
  for await (const entry of entries) if (isBackedUp(entry[0])) yield `${JSON.stringify(entry)}\n`
}
