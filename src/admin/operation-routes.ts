import { parseDuration } from '../config/units.js'
import type { AdminReply, AdminRequest } from './http.js'
import { Operations } from './operations.js'
import { parameter } from './route.js'
import type { Route } from './route.js'
import { partitionOf } from './status-routes.js'
import type { AdminSubject, SnapshotWork } from './subject.js'

const waitMsMax = 60_000

/** Work that takes its time is answered at once with 202 and an operation to ask for. */
export function operationRoutes(subject: AdminSubject): readonly Route[] {
  const operations = new Operations()
  const begin = (kind: SnapshotWork, summary: string): Route => ({
    method: 'post',
    path: `/v1/partitions/:partition::${kind}`,
    role: 'operator',
    call: kind,
    summary,
    handle: async (request: AdminRequest, reply: AdminReply) => {
      const { partition } = await partitionOf(subject, parameter(request, 'partition'))
      reply.code(202)
      return operations.start(kind, partition, () => subject.work(kind, partition))
    },
  })
  return [
    begin('snapshot', 'Takes a snapshot of a partition on this node.'),
    begin('compact', 'Removes the log that the newest snapshot covers, on this node.'),
    begin('verify-snapshots', 'Reads and checks every byte of the snapshots on this node.'),
    begin('backup', "Updates the backup; call it on the partition's leader."),
    ...storageRoutes(subject),
    {
      method: 'get',
      path: '/v1/operations',
      role: 'observer',
      summary:
        '`running`: work in progress in the cluster. `operations`: those started on this node over HTTP.',
      handle: async () => ({
        running: (await subject.cluster()).operations,
        operations: operations.list(),
      }),
    },
    {
      method: 'get',
      path: '/v1/operations/:id',
      role: 'observer',
      summary: 'One operation; `?wait=30s` waits for it to finish.',
      handle: (request) => operations.get(parameter(request, 'id') ?? '', waitOf(request)),
    },
  ]
}

function storageRoutes(subject: AdminSubject): readonly Route[] {
  const named = async (request: AdminRequest): Promise<string> =>
    (await partitionOf(subject, parameter(request, 'partition'))).partition
  const report = async (): Promise<object> => ({
    repairs: subject.repairs().list(),
    aside: await subject.repairs().damagedFiles(),
  })
  return [
    {
      method: 'get',
      path: '/v1/partitions/:partition/snapshots',
      role: 'observer',
      summary: 'The snapshots on this node, the newest first.',
      handle: async (request) => ({
        snapshots: await subject.work('snapshots', await named(request)),
      }),
    },
    {
      method: 'get',
      path: '/v1/repairs',
      role: 'observer',
      summary: "This node's repairs, and the files that they set aside.",
      handle: report,
    },
    {
      method: 'post',
      path: '/v1/partitions/:partition::repair',
      role: 'admin',
      call: 'repair',
      summary: "Starts replacing this node's replica with a copy from the others.",
      handle: async (request, reply) => {
        subject.repairs().replace(await named(request))
        reply.code(202)
        return report()
      },
    },
    {
      method: 'delete',
      path: '/v1/repairs/aside',
      role: 'admin',
      call: 'forget-damaged',
      summary: 'Deletes the files that repairs set aside on this node.',
      handle: async () => ({ aside: await subject.repairs().forget() }),
    },
  ]
}

function waitOf({ query }: AdminRequest): number {
  const { wait } = query as { readonly wait?: string }
  return Math.min(waitMsMax, parseDuration(wait ?? '') ?? 0)
}
