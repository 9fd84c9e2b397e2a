import { setTimeout as delay } from 'node:timers/promises'
import type { FastifyInstance } from 'fastify'
import { assertGateOpen } from '../cluster/gate.js'
import { controlPartition } from '../cluster/recovery.js'
import type { Freeze } from '../engine/intake.js'
import { CeptraError } from '../errors.js'
import type { Services } from '../node/services.js'
import type { PartitionService } from '../partition/partition-service.js'
import type { WithQuery } from './request.js'
import { Fields, observer, operator, wholeNumber } from './request.js'

/** Well below the 20 s after which a client gives up. */
const compareWaitMs = 10_000

/** What an operator does to the partition that the body names, or to all. */
export function operatorRoutes(app: FastifyInstance, services: () => Services): void {
  // FreezePartitionGroup of the recovery plans. It needs no majority of `_control`.
  app.post('/admin/freeze', operator('freeze'), async (request) => {
    const { node, peers } = services()
    const fields = new Fields(request, ['partition', 'routes'])
    const freeze: Freeze = { epoch: node.control.cutover().epoch, routes: fields.urls('routes') }
    const some = named(services(), fields)
    await Promise.all(
      some.map((partition) => peers.propose(partition, 'freeze', JSON.stringify(freeze))),
    )
    return { partitions: some.map(({ name }) => name), ...freeze }
  })

  app.post('/admin/thaw', operator('thaw'), async (request) => {
    const some = named(services(), new Fields(request, ['partition']))
    await Promise.all(some.map((partition) => services().peers.propose(partition, 'thaw', '')))
    return { partitions: some.map(({ name }) => name) }
  })

  app.post('/admin/reset-clock', operator('resetClock'), (request) =>
    resetClock(services(), new Fields(request, ['partition', 'bundle'])),
  )

  app.post('/admin/transfer-leader', operator('transferLeadership'), async (request) => {
    const fields = new Fields(request, ['partition', 'target_replica_id'])
    return { leaders: await transfer(services(), fields) }
  })

  app.post('/v1/digest', operator('digest'), async () => {
    const { node, partitions, peers } = services()
    const all = partitions.all()
    if (all.some(({ view }) => view.staged.some(({ live }) => !live))) {
      throw new CeptraError(
        'ERR_WARMUP',
        'a version reads the log, and events would wait behind the digest: ask when it is ready',
      )
    }
    const asked = all.map(
      async (each) => [each.name, (await peers.propose(each, 'digest', '')).index] as const,
    )
    const [indexes] = await Promise.all([Promise.all(asked), compareReplicas(services())])
    return { indexes: Object.fromEntries(indexes), nodes: node.control.urls() }
  })

  app.get<WithQuery & { Params: { index: string } }>(
    '/v1/digest/:index',
    observer,
    async ({ params, query }) => {
      const { node, partitions } = services()
      const index = wholeNumber('the index', params.index)
      const sha256 = await partitions.get(query['partition'] ?? 'p0').digestAt(index)
      return { node: node.nodeId, index, sha256 }
    },
  )
}

/** Lets the engine compare the same bytes that a `digest` entry hashes, so that `why` reports what `ceptra digest` prints.
 *  The entry stays: released clients fetch its hash from each node. It needs no gate, so a failure here is not the request's.
 *  A comparison that outlasts the wait goes on at the leader. */
async function compareReplicas({ node, partitions }: Services): Promise<void> {
  const compared = partitions.names.map((partition) => node.cluster.compareReplicas({ partition }))
  await Promise.race([Promise.allSettled(compared), delay(compareWaitMs, null, { ref: false })])
}

/** Without a bundle, of all bundles. @returns their names by partition. */
async function resetClock(services: Services, fields: Fields): Promise<object> {
  assertGateOpen(services.node, 'resetting a clock')
  const bundle = fields.text('bundle') ?? ''
  const resets = named(services, fields).map(async (partition) => {
    const { answer } = await services.peers.propose<{ bundles: string[] }>(
      partition,
      'reset',
      bundle,
    )
    return [partition.name, answer.bundles] as const
  })
  return { partitions: Object.fromEntries(await Promise.all(resets)) }
}

function named({ partitions }: Services, fields: Fields): PartitionService[] {
  const name = fields.text('partition')
  return name === undefined ? partitions.all() : [partitions.get(name)]
}

/** With neither a partition nor a target, this node hands over whatever it leads and another one could.
 *  @returns the new leaders by partition. */
async function transfer(services: Services, fields: Fields): Promise<Record<string, string>> {
  const { node, partitions } = services
  const to = fields.text('target_replica_id')
  const canHandOver = (name: string): boolean => {
    const status = node.partition(name)?.status()
    return status?.role === 'leader' && status.voters.length > 1
  }
  const names =
    (to ?? fields.text('partition')) === undefined
      ? [...partitions.names, controlPartition].filter(canHandOver)
      : named(services, fields).map(({ name }) => name)
  const moves = names.map(async (partition) => {
    const { leader } = await node.cluster.transferLeadership({ partition, to })
    return [partition, leader] as const
  })
  return Object.fromEntries(await Promise.all(moves))
}
