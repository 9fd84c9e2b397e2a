import type { FastifyInstance } from 'fastify'
import { rebalance } from '../control/balance.js'
import { failedStep, standbyTimeoutMs, waitUntil } from '../control/job.js'
import type { Job } from '../control/job.js'
import { addNode, isolateNode, rebuildNode, rejoinNode, removeNode } from '../control/nodes.js'
import {
  finalizeUpgrade,
  planOf,
  resume,
  rollBack,
  startRolling,
} from '../control/rolling-orders.js'
import { startNode } from '../control/start.js'
import { statusOfPlan } from '../control/rolling.js'
import type { RollingPlan } from '../control/rolling.js'
import { durationMs } from '../config/config.js'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { version } from '../version.js'
import { streamRows } from './stream.js'

interface JobBody {
  readonly node?: string
  readonly address?: string
  readonly force?: boolean
}

/** What changes the cluster itself. */
export function operationRoutes(host: Host, app: FastifyInstance): void {
  const jobs: Readonly<Record<string, (body: JobBody) => Job>> = {
    'add-node': ({ address }) => addNode(host, needed('address', address)),
    remove: ({ node, force = false }) => removeNode(host, needed('node', node), { force }),
    isolate: ({ node }) => isolateNode(host, needed('node', node)),
    rebuild: ({ node }) => rebuildNode(host, needed('node', node)),
    rejoin: ({ node }) => rejoinNode(host, needed('node', node)),
    stop: () => stopAll(host),
  }
  for (const [name, run] of Object.entries(jobs)) {
    app.post<{ Body: JobBody | undefined }>(`/v1/cluster/${name}`, ({ body }, reply) =>
      streamRows(reply, run(body ?? {})),
    )
  }
  app.post('/v1/cluster/start', async () => ({
    rows: await Promise.all(
      host.nodes().map(({ id }) => startNode(id, () => host.peers.call(id, 'start', {}))),
    ),
  }))
  app.post<{ Body: { dry_run?: boolean } }>('/v1/cluster/rebalance', async ({ body }) => ({
    rows: await rebalance(host, { dryRun: body.dry_run === true }),
  }))
  rollingRoutes(host, app)
}

function rollingRoutes(host: Host, app: FastifyInstance): void {
  app.get('/v1/upgrade', () => statusOfPlan(planOf(host), Date.now()))
  app.post<{ Body: { version?: string; canary_duration?: string } }>(
    '/v1/upgrade/start',
    async ({ body }) => {
      const wanted = needed('version', body.version).replace(/^v/, '')
      if (!/^\d+\.\d+\.\d+[\w.+-]*$/.test(wanted))
        throw new CaxtonError(
          'ERR_VERSION',
          400,
          `invalid version "${wanted}": expected an exact one such as v1.2.0`,
        )
      const canaryDurationMs = readDuration(body.canary_duration ?? '24h')
      const given = { kind: 'upgrade', reason: `to ${wanted}`, version: wanted } as const
      return shown(await startRolling(host, { ...given, canaryDurationMs }))
    },
  )
  app.post('/v1/upgrade/resume', async () => shown(await resume(host)))
  app.post('/v1/upgrade/finalize', () => finalizeUpgrade(host))
  app.post('/v1/upgrade/rollback', async () => shown(await rollBack(host)))
  app.post<{ Body: { reason?: string } }>('/v1/cluster/rolling-restart', async ({ body }) => {
    const given = { kind: 'restart', reason: body.reason ?? '', version } as const
    return shown(await startRolling(host, { ...given, canaryDurationMs: 0 }))
  })
}

const shown = (plan: RollingPlan): unknown => statusOfPlan(plan, Date.now())

/** Every node closes, this one last, after it has told so. */
async function* stopAll(host: Host): Job {
  for (const { id } of host.nodes()) {
    if (id === host.id) continue
    const stopped = { node: id, step: 'stop', result: 'on standby' }
    yield await host.peers.call(id, 'stand-by', {}).then(
      async () =>
        (await isOnStandby(host, id))
          ? stopped
          : failedStep(id, 'stop', 'is still closing; see its log'),
      (error: unknown) => {
        const { code, message } = error as CaxtonError
        return code === 'ERR_STANDBY' ? stopped : failedStep(id, 'stop', message)
      },
    )
  }
  yield { node: host.id, step: 'stop', result: 'on standby' }
  setTimeout(() => {
    host.life.standBy()
  }, 200)
}

/** A node answers `ERR_STANDBY` only after it has closed its log. */
const isOnStandby = ({ peers }: Host, node: string): Promise<boolean> =>
  waitUntil(
    () =>
      peers.call(node, 'ping', {}).then(
        () => false,
        (error: unknown) => (error as CaxtonError).code === 'ERR_STANDBY',
      ),
    standbyTimeoutMs,
  )

/** @throws when a caller left out what the operation is about. */
export function needed(name: string, value: string | undefined): string {
  if (value !== undefined && value !== '') return value
  throw new CaxtonError('ERR_MISSING', 400, `the request names no ${name}`)
}

export function readDuration(text: string): number {
  const ms = durationMs(text)
  if (ms !== null) return ms
  throw new CaxtonError(
    'ERR_DURATION',
    400,
    `invalid duration "${text}": expected a value such as 60s, 10m or 24h`,
  )
}
