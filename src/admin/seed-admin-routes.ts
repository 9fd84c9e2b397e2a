import { ClustorError } from '../base/errors.js'
import { authorOf } from './entrance.js'
import type { AdminRequest, AdminRole } from './http.js'
import { bodyOf, optionalText, optionsOf, text } from './request-body.js'
import type { Route } from './route.js'
import { seedRefusal } from './seed-refusals.js'
import { partitionOf } from './status-routes.js'
import type { AdminSubject, PlainPartition } from './subject.js'

/** `/admin/…` as scripts of an earlier system call it. */
export function seedAdminRoutes(subject: AdminSubject): readonly Route[] {
  const { administration } = subject
  const post = (
    name: string,
    { role, call }: { readonly role: AdminRole; readonly call: string },
    summary: string,
    act: (request: AdminRequest) => Promise<object>,
  ): Route => ({
    ...{ method: 'post', path: `/admin/${name}`, role, call, summary, handle: act },
    refusal: seedRefusal,
  })
  const create = { role: 'admin', call: 'createPartition' } as const
  const transfer = { role: 'operator', call: 'transferLeadership' } as const
  const snapshot = { role: 'operator', call: 'snapshot' } as const
  const pause = { role: 'operator', call: 'pauseSnapshots' } as const
  return [
    post(
      'create-partition',
      create,
      'Compatibility form of `POST /v1/partitions`.',
      async (request) => {
        const partition = partitionIn(request)
        const [first] = await administration.partitions()
        const machine = optionalText(request, 'machine') ?? first?.machine ?? 'key-value'
        await administration.createPartition({ partition, machine, ...optionsOf(request) })
        return { partition_id: partition, routing_epoch: '1' }
      },
    ),
    post('transfer-leader', transfer, 'Compatibility form of `:transfer`.', async (request) => {
      const partition = text(request, 'partition_id')
      const to = optionalText(request, 'target_replica_id')
      const { leader } = await administration.transferLeadership({ partition, to })
      return { partition_id: partition, target_replica_id: leader, accepted: true }
    }),
    post('snapshot-trigger', snapshot, 'Compatibility form of `:snapshot`.', async (request) => {
      const { partition } = await partitionOf(subject, text(request, 'partition_id'))
      await subject.work('snapshot', partition)
      return { partition_id: partition, accepted: true }
    }),
    post(
      'snapshot-throttle',
      pause,
      "With `enable` false, pauses a partition's automatic snapshots on this node until it restarts, recording `reason`.",
      (request) => throttleSnapshots(subject, request),
    ),
    post(
      'set-durability-mode',
      { role: 'operator', call: 'setDurability' },
      "Sets a partition's durability on this node to `target_mode` until it restarts.",
      (request) => setDurability(subject, request),
    ),
    report(subject, 'throttle', "A partition's admission state.", throttleOf),
    report(subject, 'apply-report', "A state machine's progress.", applyReport),
  ]
}

const report = (
  subject: AdminSubject,
  name: string,
  summary: string,
  answer: (status: PlainPartition) => object,
): Route => ({
  method: 'get',
  path: `/admin/${name}`,
  role: 'observer',
  summary: `${summary} With \`?partition_id=NAME\`.`,
  handle: async ({ query }) => {
    const { partition_id: partition } = query as { readonly partition_id?: string }
    if (partition === undefined) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', 'the query lacks partition_id')
    }
    const routing = { routing_epoch: String(subject.routingEpochOf(partition)) }
    return { partition_id: partition, ...routing, ...answer(await partitionOf(subject, partition)) }
  },
})

async function throttleSnapshots(subject: AdminSubject, request: AdminRequest): Promise<object> {
  const { overrides } = subject
  const { partition } = await partitionOf(subject, text(request, 'partition_id'))
  const isOpen = bodyOf(request)['enable'] === true
  const reason = isOpen ? 'set through the admin API' : text(request, 'reason')
  const about = { partition, author: authorOf(request), reason }
  await overrides.setUntilRestart('snapshots', isOpen ? null : 'paused', about)
  if (isOpen && overrides.tuningOf(partition).snapshotsPausedFor !== null) {
    // An override with a wider scope pauses them too.
    await overrides.setUntilRestart('snapshots', 'enabled', about)
  }
  if (isOpen) subject.resumeSnapshots(partition)
  return { partition_id: partition, throttle_state: isOpen ? 'Open' : 'Throttled' }
}

/** @throws ERR_INVALID_ARGUMENT; ERR_CONTROL_UNAVAILABLE for `Group` during the fallback to strict. */
async function setDurability(subject: AdminSubject, request: AdminRequest): Promise<object> {
  const { overrides } = subject
  const { partition } = await partitionOf(subject, text(request, 'partition_id'))
  const mode = text(request, 'target_mode')
  const wanted = mode === 'Strict' ? 'strict' : 'group'
  if (!['Strict', 'Group', 'Relaxed'].includes(mode)) {
    throw new ClustorError('ERR_INVALID_ARGUMENT', `target_mode is Strict or Group, not ${mode}`)
  }
  if (wanted === 'group' && overrides.isInFallback) {
    const message = `this node's copy of the control plane has expired, so it syncs strictly; clustor why shows the cause`
    throw new ClustorError('ERR_CONTROL_UNAVAILABLE', message)
  }
  const reason = optionalText(request, 'reason') ?? 'set through the admin API'
  const about = { partition, author: authorOf(request), reason }
  const differs = (): boolean => overrides.tuningOf(partition).durability !== wanted
  // Going back to the configured mode leaves no override behind.
  if (differs()) await overrides.setUntilRestart('durability', null, about)
  if (differs()) await overrides.setUntilRestart('durability', wanted, about)
  return { partition_id: partition, applied_mode: mode, durability_mode_epoch: '1' }
}

const throttleOf = ({ flow, pending }: PlainPartition): object => ({
  envelope:
    flow === null
      ? null
      : {
          entry_credits: flow.entryCredits,
          byte_credits: flow.byteCredits,
          credit_hint: flow.creditHint,
          waiting_proposals: pending.waitingProposals,
        },
})

const applyReport = ({ commitIndex, appliedIndex }: PlainPartition): object => ({
  committed_index: String(commitIndex),
  applied_index: String(appliedIndex),
  pending_entries: String(commitIndex - appliedIndex),
})

/** @throws ERR_INVALID_ARGUMENT */
function partitionIn(request: AdminRequest): string {
  const { partition } = bodyOf(request) as { readonly partition?: { partition_id?: unknown } }
  if (typeof partition?.partition_id === 'string') return partition.partition_id
  const message = 'the body lacks the name: send JSON, { "partition": { "partition_id": "…" } }'
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}
