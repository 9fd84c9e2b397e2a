import { ClustorError } from '../base/errors.js'
import { administrationCalls } from '../control-plane/administration.js'
import type { AdministrationCall } from '../control-plane/administration.js'
import { argumentsOf, typeOfArgument } from '../control-plane/call-arguments.js'
import { authorOf } from './entrance.js'
import type { AdminRequest } from './http.js'
import { bodyOf, optionsOf, text } from './request-body.js'
import { parameter } from './route.js'
import type { Route } from './route.js'
import type { AdminSubject } from './subject.js'

type Row = readonly [Route['method'], path: string, AdministrationCall, summary: string]

const rows: readonly Row[] = [
  ['get', '/v1/nodes', 'nodes', 'The nodes of the cluster.'],
  ['post', '/v1/nodes', 'addNode', 'Invites the node that listens at `address`.'],
  ['delete', '/v1/nodes/:node', 'removeNode', 'Removes a node.'],
  [
    'post',
    '/v1/nodes/:node::replace',
    'replaceNode',
    'Removes a node once `by`, a name or an address, has caught up.',
  ],
  ['post', '/v1/nodes/:node::drain', 'drainNode', 'Moves all leaderships off a node.'],
  ['post', '/v1/nodes/:node::resume', 'resumeNode', 'Lets a drained node lead again.'],
  ['get', '/v1/partitions/:partition/members', 'members', 'The replicas of a partition.'],
  [
    'post',
    '/v1/partitions/:partition::transfer',
    'transferLeadership',
    'Transfers leadership to the node `to`, or to the most up-to-date voter.',
  ],
  [
    'get',
    '/v1/placement',
    'partitions',
    'Every partition of the cluster: its nodes, its leader, and what it waits for.',
  ],
  [
    'post',
    '/v1/partitions',
    'createPartition',
    'Creates `partition` with the state machine `machine` on `replicas` nodes (default 3; 0 means all).',
  ],
  [
    'post',
    '/v1/partitions/:partition::move',
    'movePartition',
    'Moves a replica from the node `from` to the node `to`.',
  ],
  ['get', '/v1/rebalance', 'previewRebalance', 'The steps that a rebalance would take.'],
  ['post', '/v1/rebalance', 'rebalance', 'Spreads replicas and leaders evenly over the nodes.'],
  [
    'post',
    '/v1/partitions/:partition::undelete',
    'undeletePartition',
    'Restores a partition deleted within the last day.',
  ],
  [
    'post',
    '/v1/partitions/:partition::mark-tenant',
    'markTenant',
    'Lets a partition that an earlier version has restored sleep again.',
  ],
  [
    'delete',
    '/v1/partitions/:partition',
    'deletePartition',
    'Deletes a partition; its files are kept for a day.',
  ],
  [
    'post',
    '/v1/partitions/:partition::freeze',
    'freezePartition',
    'Makes a partition reject writes; `fenceEpoch` is optional.',
  ],
  [
    'post',
    '/v1/partitions/:partition::thaw',
    'thawPartition',
    'Makes a frozen partition accept writes again.',
  ],
  [
    'post',
    '/v1/partitions/:partition::compare',
    'compareReplicas',
    'Compares the state of the replicas at one index.',
  ],
  [
    'post',
    '/v1/partitions/:partition::rebuild',
    'rebuildReplicas',
    'Rebuilds diverged replicas from the majority, or from the node `source`.',
  ],
  [
    'post',
    '/v1/partitions/:partition::rollback',
    'rollBackPartition',
    'Rolls the partition back to `index` or `atMs` of its backup.',
  ],
  [
    'post',
    '/v1/partitions/:partition::preview-rollback',
    'previewRollback',
    'Tells what that rollback would keep and abandon.',
  ],
  ['get', '/v1/overrides', 'overrides', 'The overrides of run-time settings.'],
  [
    'post',
    '/v1/overrides',
    'setOverride',
    'Sets `name` to `value` for `forMs`, recording `reason`; `node` and `partition` narrow it.',
  ],
  [
    'post',
    '/v1/overrides/:name::clear',
    'clearOverride',
    'Ends the override with this `node` and `partition`.',
  ],
  [
    'get',
    '/v1/upgrade',
    'upgrade',
    'Upgrade progress and the next node to restart; `?to=VERSION` sets the target.',
  ],
  [
    'post',
    '/v1/upgrade/finalize',
    'finalizeUpgrade',
    'Opens the new feature gates, which rules out a downgrade.',
  ],
]

/** Moving, adding and removing: the calls of the command line and of `node.cluster`, over HTTP. */
export const clusterRoutes = ({ administration }: AdminSubject): readonly Route[] =>
  rows.map(([method, path, call, summary]) => ({
    ...{ method, path, call, summary, role: administrationCalls[call] },
    handle: async (request) => {
      const given = call === 'upgrade' ? request.query : readArguments(call, request)
      const answer: unknown = await administration[call](given as never)
      return Array.isArray(answer) ? { [call]: answer } : (answer ?? { done: true })
    },
  }))

/** Takes each from the path, or else from the body. @throws ERR_INVALID_ARGUMENT */
function readArguments(call: AdministrationCall, request: AdminRequest): object {
  const { all, required } = argumentsOf(call)
  const given: Record<string, unknown> = { ...optionsOf(request) }
  for (const name of all) {
    const value =
      parameter(request, name) ??
      (required.includes(name) &&
      typeOfArgument(name) === 'string' &&
      typeof bodyOf(request)[name] !== 'number'
        ? text(request, name)
        : bodyOf(request)[name])
    if ((value ?? '') === '' && !required.includes(name)) continue
    if (typeof value !== typeOfArgument(name)) {
      const message = `"${name}" in the body must be a ${typeOfArgument(name)}`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { name } })
    }
    given[name] = value
  }
  return call === 'setOverride' ? { ...given, author: authorOf(request) } : given
}
