import { isHttpUrl } from '../address.js'
import type { CeptraClient } from '../client.js'
import { CeptraError } from '../errors.js'
import type { NodeState } from '../node/state.js'
import type { CutoverPlan } from './dr-plan.js'

/** Checks a plan against the cluster that it leaves, or the one that takes over. @throws ERR_SETTING saying what differs. */
export function compareCluster(plan: CutoverPlan, state: NodeState): void {
  const { cluster, control } = state
  if (![plan.primary_cluster, plan.dr_cluster].includes(cluster)) {
    throw refusal(
      `${state.url} is cluster ${cluster}, and the plan is from ${plan.primary_cluster} to ${plan.dr_cluster}`,
    )
  }
  const groups = plan.partition_groups.map(({ group_id: id }) => id)
  const missing = control.partitions.find((name) => !groups.includes(name))
  if (cluster === plan.primary_cluster && missing !== undefined) {
    throw refusal(`the plan lacks partition group ${missing} of the cluster`)
  }
  for (const group of groups) compareGroup(plan, state, group)
  // A run that was interrupted can be repeated.
  const isBegun =
    control.epoch === plan.target_epoch && control.routes.join() === plan.ingress_routes.join()
  if (control.epoch >= plan.target_epoch && !isBegun) {
    throw refusal(`${cluster} is at epoch ${control.epoch} already; target_epoch must be above`)
  }
}

function compareGroup(plan: CutoverPlan, { cluster, partitions }: NodeState, group: string): void {
  const partition = partitions.find(({ name }) => name === group)
  if (partition === undefined) throw refusal(`${cluster} has no partition group ${group} open`)
  const shipments = plan.wal_shipments.filter(
    ({ group_id: id, verified }) => id === group && verified,
  )
  const offset = Math.max(...shipments.map((shipment) => shipment.last_applied_offset))
  const { frozen, commitIndex, lastEventIndex } = partition
  if (cluster === plan.dr_cluster) {
    if (commitIndex >= offset) return
    throw refusal(
      `${group} ends at entry ${commitIndex} in ${cluster}, and ${offset} were shipped: restore the shipment first`,
    )
  }
  if (frozen === null)
    throw refusal(`partition group ${group} takes events: \`ceptra freeze ${group}\` comes first`)
  if (lastEventIndex > offset) {
    throw refusal(
      `${group} has events up to entry ${lastEventIndex}, and its shipment ends at ${offset}: \`dr_cutover plan\` waits for the rest`,
    )
  }
}

/** Gives a cluster the new epoch. The one that is left sends events on from then on; the one that takes over takes them.
 *  @returns what was done, as a sentence. */
export async function cutOver(plan: CutoverPlan, client: CeptraClient): Promise<string> {
  const state = await client.state()
  if (!state.control.hasMajority) {
    throw refusal(
      `the control plane of ${state.cluster} has no majority: \`bootstrapper plan SPEC --apply\` comes first`,
    )
  }
  compareCluster(plan, state)
  const { target_epoch: epoch, ingress_routes: routes } = plan
  await client.post('/admin/cutover', { epoch, routes })
  if (state.cluster === plan.primary_cluster) {
    const urls = routes.filter(isHttpUrl)
    await client.post('/admin/freeze', { routes: urls })
    return `${state.cluster} is fenced at epoch ${epoch}, and ${urls[0] === undefined ? 'refuses events' : `sends events on to ${urls[0]}`}`
  }
  for (const { group_id: partition } of plan.partition_groups)
    await client.post('/admin/thaw', { partition })
  return `${state.cluster} is promoted at epoch ${epoch}, and takes events`
}

/** The plan for a cluster as it is. One that is recovered in place takes over from its own former epoch. */
export function planOf(
  { cluster, control, partitions }: NodeState,
  given: Pick<CutoverPlan, 'dr_cluster' | 'wal_shipments' | 'ingress_routes'>,
): CutoverPlan {
  const frozen = partitions.filter((partition) => partition.frozen !== null).map(({ name }) => name)
  return {
    primary_cluster: given.dr_cluster === cluster ? `${cluster}@${control.epoch}` : cluster,
    ...given,
    partition_groups: control.partitions.map((name) => ({
      group_id: name,
      freeze_issued: frozen.includes(name),
    })),
    source_epoch: control.epoch,
    target_epoch: control.epoch + 1,
  }
}

const refusal = (message: string): CeptraError => new CeptraError('ERR_SETTING', message)
