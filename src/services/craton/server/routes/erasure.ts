import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { ErasureReport } from '../../core/erasure-report.js'
import { CratonError } from '../../core/errors.js'
import { parseHead } from '../../core/record.js'
import type { Erasure } from '../../sql/messages.js'
import { migrationStream } from '../../sql/messages.js'
import type { ClusterNode } from '../cluster/cluster-status.js'
import { clusterStatus } from '../cluster/cluster-status.js'
import { linksOf, projectionsGate } from '../cluster/gates.js'
import type { Member } from '../cluster/members.js'
import type { Repetition } from '../cluster/repeat-removals.js'
import { repeatErasures } from '../cluster/repeat-removals.js'
import type { Services } from '../services.js'
import type { TenantParameters } from './parameters.js'
import { eventually, tenantOf } from './parameters.js'
import { readBody } from './request-body.js'

const answerMs = 5000
/** Well within a client's timeout. */
const tablesMs = 15_000

type StreamParameters = TenantParameters & { readonly stream: string }

/** Erasing a stream: what it would change, the erasure, and its job. */
export function erasureRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { databases, erasures } = services
  return async (app) => {
    // A path of its own, because an older server would ignore a parameter of DELETE and erase.
    app.post<{ Params: StreamParameters }>(
      '/v1/tenants/:tenant/streams/:stream/erasure-preview',
      async ({ params }) => {
        const tenant = tenantOf(services, params)
        await eventually(services, {})
        const stream = await erasures.findErasable(tenant, params.stream)
        return databases.preview(tenant, { stream, ...linksOf(services.replica) })
      },
    )
    app.delete<{ Params: StreamParameters }>(
      '/v1/tenants/:tenant/streams/:stream',
      { config: { leader: true } },
      async ({ params }, reply) => {
        const tenant = tenantOf(services, params)
        await erasures.findErasable(tenant, params.stream)
        const stopped = await readStopped(services, tenant)
        return reply.status(202).send({ job: await erasures.erase(tenant, params.stream, stopped) })
      },
    )
    app.post('/v1/cluster/erasures', async (request) => {
      await repeatErasures(services, readRepetition(services, request))
      return {}
    })
    app.get<{ Params: { job: string } }>('/v1/jobs/:job', async ({ params }) => {
      const job = readJob(params.job)
      const kind = await erasures.kindOfJob(job)
      if (kind === null) {
        const message = `there is no job ${job}; if a recovery has lost it, erase the stream again`
        throw new CratonError('not_found', message)
      }
      const { nodes } = await clusterStatus(services)
      const left = nodes.flatMap((node) => {
        const reason = whyNotErased(node, job)
        return reason === null ? [] : [{ id: node.id, reason: `node ${node.id} ${reason}` }]
      })
      const changes =
        left.length === 0 && kind === 'stream' ? await findReport(services, job) : null
      return {
        state: left.length === 0 ? 'done' : 'running',
        nodes: left.map(({ id }) => id),
        waits_for: left.map(({ reason }) => reason),
        ...(changes === null ? {} : { changes }),
      }
    })
    app.get<{ Params: { job: string } }>('/v1/jobs/:job/changes', ({ params }) => {
      const report = localReport(services, readJob(params.job))
      if (report !== null) return report
      throw new CratonError('not_found', `this node has no report of job ${params.job}`)
    })
    await Promise.resolve()
  }
}

/** An erasure never depends on the tables. If they do not answer in time, the events that had stopped them are parked too. */
async function readStopped(
  { databases, reader, replica }: Services,
  tenant: number,
): Promise<Erasure['stopped']> {
  if (!replica.usesGate(projectionsGate) || (await reader.version(tenant, migrationStream)) === 0)
    return []
  const stopped = await databases.stopped(tenant, replica.log.size - 1, tablesMs).catch(() => [])
  return stopped.map(({ rule, position }) => ({ rule, position }))
}

/** A pseudonym may be that of a stream of craton itself, so only nodes may name one. */
function readRepetition({ gate }: Services, request: FastifyRequest): Repetition {
  if (gate.callerOf(request.raw.socket, request.headers).isNode !== true) {
    const message = 'only nodes repeat erasures; use DELETE /v1/tenants/ID/streams/NAME'
    throw new CratonError('forbidden', message)
  }
  return readBody(request) as unknown as Repetition
}

function readJob(text: string): number {
  if (/^\d+$/.test(text)) return Number(text)
  throw new CratonError('not_found', `there is no job ${text}`)
}

function whyNotErased(
  { erased, problem, erasure_problem: obstacle, set_aside: aside }: ClusterNode,
  job: number,
): string | null {
  if (erased === null) return problem
  if (erased < job)
    return obstacle === undefined
      ? 'is removing its copies'
      : `may still have the events: ${obstacle}`
  return aside.length === 0
    ? null
    : `may have the key in ${aside.join(' and ')} of its data directory; delete that`
}

function localReport({ replica, databases }: Services, job: number): ErasureReport | null {
  const [record] = replica.log.read(job, 1)
  return record === undefined ? null : databases.reportOf(parseHead(record.head).tenant, job)
}

/** Only nodes with the tenant's tables have a report, and one whose tables lagged never saw some of the erased events. */
async function findReport(services: Services, job: number): Promise<ErasureReport | null> {
  const ask = async (member: Member): Promise<ErasureReport | null> => {
    const call = { method: 'GET', timeoutMs: answerMs }
    const answer = await services.peers.call(member, `/v1/jobs/${job}/changes`, call)
    const text = await answer.text()
    return answer.status === 200 ? (JSON.parse(text) as ErasureReport) : null
  }
  const others = services.members.others.map((member) => ask(member).catch(() => null))
  const reports = [localReport(services, job), ...(await Promise.all(others))]
  return reports.reduce((best, report) => (sizeOf(report) > sizeOf(best) ? report : best))
}

const sizeOf = (report: ErasureReport | null): number =>
  report?.tables.reduce(
    (sum, { changed, removed, added, erased }) => sum + changed + removed + added + erased,
    report.parked_count,
  ) ?? -1
