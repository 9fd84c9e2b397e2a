import { Readable } from 'node:stream'
import type { FastifyInstance } from 'fastify'
import { isBackedUp } from '../../backup/source.js'
import { version } from '../../core/version.js'
import { refuseForeignCaller } from '../api/admission.js'
import { clusterStatus } from '../cluster/cluster-status.js'
import { readMasterKeyFile } from '../cluster/open-master-key.js'
import { repairLog } from '../../store/repair.js'
import { segmentCopies } from '../cluster/fetch-segment.js'
import type { Services } from '../services.js'
import { nodeStatus } from '../cluster/status.js'
import { CratonError } from '../../core/errors.js'
import type { ClusterNode } from '../cluster/cluster-status.js'

const operate = { config: { access: 'operate' } } as const
const audited = { config: { isAudited: true } }

/** How the node and the cluster are. */
export function adminRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { logger, members, peers, replica, writer } = services
  return async (app) => {
    app.get('/v1/status', operate, () => ({ ...nodeStatus(services), version }))
    app.get('/status', { config: { access: 'public' } }, () => nodeStatus(services))
    app.get('/v1/cluster', operate, () => clusterStatus(services))
    app.get<{ Params: { job: string } }>('/v1/jobs/:job', async ({ params }) => {
      if (!/^\d+$/.test(params.job))
        throw new CratonError('not_found', `there is no job ${params.job}`)
      const { nodes } = await clusterStatus(services)
      const left = nodes.flatMap((node) => {
        const reason = whyNotErased(node, Number(params.job))
        return reason === null ? [] : [{ id: node.id, reason: `node ${node.id} ${reason}` }]
      })
      return {
        state: left.length === 0 ? 'done' : 'running',
        nodes: left.map(({ id }) => id),
        waits_for: left.map(({ reason }) => reason),
      }
    })
    app.get('/v1/configuration', () => services.config)
    app.get('/v1/master-key', audited, ({ raw, headers }, reply) => {
      refuseForeignCaller(services.gate.callerOf(raw.socket, headers))
      return reply.type('text/plain').send(readMasterKeyFile(services.config))
    })
    app.get('/v1/backup/state', audited, async (_request, reply) => {
      const { log } = replica
      await log.flush()
      return reply
        .type('application/x-ndjson')
        .send(Readable.from(backupLines(log.state.entries())))
    })
    app.post('/v1/log/seal', { config: { leader: true, access: 'operate' } }, async () => {
      await writer.sealSegment()
      return { segments: replica.log.end.segment }
    })
    app.post('/v1/log/repair', operate, async () => {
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

function whyNotErased(
  { erased, problem, set_aside: aside }: ClusterNode,
  job: number,
): string | null {
  if (erased === null) return problem
  if (erased < job) return 'is removing its copies'
  return aside.length === 0
    ? null
    : `may have the key in ${aside.join(' and ')} of its data directory; delete that`
}
