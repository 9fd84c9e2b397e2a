import { administrationCalls } from '../control-plane/administration.js'
import type { AdministrationCall } from '../control-plane/administration.js'
import type { AdminRequest } from './http.js'
import { bodyOf, optionalText, optionsOf, text } from './request-body.js'
import { parameter } from './route.js'
import type { Route } from './route.js'
import type { AdminSubject } from './subject.js'

/** Moving, adding and removing: the calls of the command line and of `node.cluster`, over HTTP. */
export function clusterRoutes({ administration }: AdminSubject): readonly Route[] {
  const route = (
    method: Route['method'],
    path: string,
    call: AdministrationCall,
    summary: string,
    handle: Route['handle'],
  ): Route => ({ method, path, role: administrationCalls[call], call, summary, handle })
  return [
    route('get', '/v1/nodes', 'nodes', 'The nodes of the cluster.', async () => ({
      nodes: await administration.nodes(),
    })),
    route(
      'post',
      '/v1/nodes',
      'addNode',
      'Invites the node that listens at `address`.',
      (request) =>
        administration.addNode({ address: text(request, 'address'), ...optionsOf(request) }),
    ),
    route('delete', '/v1/nodes/:node', 'removeNode', 'Removes a node.', async (request) =>
      done(administration.removeNode({ node: named(request, 'node'), ...optionsOf(request) })),
    ),
    route(
      'post',
      '/v1/nodes/:node::replace',
      'replaceNode',
      'Removes a node once `by`, a name or an address, has caught up.',
      (request) => {
        const [node, by] = [named(request, 'node'), text(request, 'by')]
        return done(administration.replaceNode({ node, by, ...optionsOf(request) }))
      },
    ),
    route(
      'post',
      '/v1/nodes/:node::drain',
      'drainNode',
      'Moves all leaderships off a node.',
      (request) =>
        done(administration.drainNode({ node: named(request, 'node'), ...optionsOf(request) })),
    ),
    route(
      'post',
      '/v1/nodes/:node::resume',
      'resumeNode',
      'Lets a drained node lead again.',
      (request) =>
        done(administration.resumeNode({ node: named(request, 'node'), ...optionsOf(request) })),
    ),
    ...partitionRoutes(administration, route),
    ...placementRoutes(administration, route),
    ...fenceRoutes(administration, route),
    route(
      'get',
      '/v1/upgrade',
      'upgrade',
      'Upgrade progress and the next node to restart; `?to=VERSION` sets the target.',
      ({ query }) => administration.upgrade(query as { readonly to?: string }),
    ),
    route(
      'post',
      '/v1/upgrade/finalize',
      'finalizeUpgrade',
      'Opens the new feature gates, which rules out a downgrade.',
      (request) => administration.finalizeUpgrade(optionsOf(request)),
    ),
  ]
}

type MakeRoute = (
  method: Route['method'],
  path: string,
  call: AdministrationCall,
  summary: string,
  handle: Route['handle'],
) => Route

function partitionRoutes(
  administration: AdminSubject['administration'],
  route: MakeRoute,
): readonly Route[] {
  return [
    route(
      'get',
      '/v1/partitions/:partition/members',
      'members',
      'The replicas of a partition.',
      async (request) => ({
        members: await administration.members({ partition: named(request, 'partition') }),
      }),
    ),
    route(
      'post',
      '/v1/partitions/:partition::transfer',
      'transferLeadership',
      'Transfers leadership to the node `to`, or to the most up-to-date voter.',
      (request) => {
        const partition = named(request, 'partition')
        const to = optionalText(request, 'to')
        return administration.transferLeadership({ partition, to, ...optionsOf(request) })
      },
    ),
  ]
}

/** Which partitions there are, and where. */
function placementRoutes(
  administration: AdminSubject['administration'],
  route: MakeRoute,
): readonly Route[] {
  return [
    route(
      'get',
      '/v1/placement',
      'partitions',
      'Every partition of the cluster: its nodes, its leader, and what it waits for.',
      async () => ({ partitions: await administration.partitions() }),
    ),
    route(
      'post',
      '/v1/partitions',
      'createPartition',
      'Creates `partition` with the state machine `machine` on `replicas` nodes (default 3; 0 means all).',
      (request) => {
        const [partition, machine] = [text(request, 'partition'), text(request, 'machine')]
        const { replicas } = bodyOf(request)
        const wanted =
          typeof replicas === 'number' ? { partition, machine, replicas } : { partition, machine }
        return done(administration.createPartition({ ...wanted, ...optionsOf(request) }))
      },
    ),
    route(
      'post',
      '/v1/partitions/:partition::move',
      'movePartition',
      'Moves a replica from the node `from` to the node `to`.',
      (request) => {
        const partition = named(request, 'partition')
        const [from, to] = [text(request, 'from'), text(request, 'to')]
        return done(administration.movePartition({ partition, from, to, ...optionsOf(request) }))
      },
    ),
    route(
      'post',
      '/v1/partitions/:partition::undelete',
      'undeletePartition',
      'Restores a partition deleted within the last day.',
      (request) =>
        done(
          administration.undeletePartition({
            partition: named(request, 'partition'),
            ...optionsOf(request),
          }),
        ),
    ),
    route(
      'delete',
      '/v1/partitions/:partition',
      'deletePartition',
      'Deletes a partition; its files are kept for a day.',
      (request) =>
        done(
          administration.deletePartition({
            partition: named(request, 'partition'),
            ...optionsOf(request),
          }),
        ),
    ),
  ]
}

/** Whether a partition takes writes. */
function fenceRoutes(
  administration: AdminSubject['administration'],
  route: MakeRoute,
): readonly Route[] {
  return [
    route(
      'post',
      '/v1/partitions/:partition::freeze',
      'freezePartition',
      'Makes a partition reject writes; `fenceEpoch` is optional.',
      (request) => administration.freezePartition(fenceRequest(request)),
    ),
    route(
      'post',
      '/v1/partitions/:partition::thaw',
      'thawPartition',
      'Makes a frozen partition accept writes again.',
      (request) => done(administration.thawPartition(fenceRequest(request))),
    ),
  ]
}

function fenceRequest(request: AdminRequest) {
  const { fenceEpoch } = bodyOf(request)
  const epoch = typeof fenceEpoch === 'number' ? { fenceEpoch } : {}
  return { partition: named(request, 'partition'), ...epoch, ...optionsOf(request) }
}

const done = async (work: Promise<void>): Promise<object> => {
  await work
  return { done: true }
}

/** A name in the path. */
const named = (request: AdminRequest, name: string): string => parameter(request, name) ?? ''
