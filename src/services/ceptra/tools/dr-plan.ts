import { CeptraError } from '../errors.js'
import type { Shape } from './shape.js'
import { assertShape } from './shape.js'

/** The plan of a cutover from one cluster to another. */
export interface CutoverPlan {
  readonly primary_cluster: string
  readonly dr_cluster: string
  readonly partition_groups: readonly {
    readonly group_id: string
    readonly freeze_issued: boolean
  }[]
  readonly wal_shipments: readonly {
    readonly group_id: string
    readonly verified: boolean
    readonly last_applied_offset: number
  }[]
  readonly ingress_routes: readonly string[]
  readonly source_epoch: number
  readonly target_epoch: number
}

/** What a cutover has done: auditors get it with the incident. */
interface CutoverReport {
  readonly primary_cluster: string
  readonly dr_cluster: string
  readonly fenced_groups: readonly string[]
  readonly verified_shipments: readonly string[]
  readonly ingress_rerouted: readonly string[]
  readonly reconciled_epoch: number
}

const shape: Record<keyof CutoverPlan, Shape> = {
  primary_cluster: 'string',
  dr_cluster: 'string',
  partition_groups: [{ group_id: 'string', freeze_issued: 'boolean' }],
  wal_shipments: [{ group_id: 'string', verified: 'boolean', last_applied_offset: 'number' }],
  ingress_routes: ['string'],
  source_epoch: 'number',
  target_epoch: 'number',
}

/** @throws ERR_PAYLOAD_INVALID naming the field that is missing or of the wrong kind. */
export function readPlan(value: unknown): CutoverPlan {
  assertShape(value, shape, 'plan')
  return value as CutoverPlan
}

/** Checks a plan; the first thing that is wrong wins.
 *  @throws ERR_SETTING saying what it is and what helps. */
export function validatePlan(plan: CutoverPlan): CutoverReport {
  const groups = plan.partition_groups.map(({ group_id: id }) => id)
  if (groups.length === 0)
    throw refusal('partition_groups is empty: a cutover moves at least one group')
  const repeated = groups.find((id, position) => groups.indexOf(id) !== position)
  if (repeated !== undefined) throw refusal(`partition group ${repeated} is listed twice`)
  if (plan.primary_cluster === plan.dr_cluster)
    throw refusal(
      `primary_cluster and dr_cluster are the same; for a recovery in place the primary is ${plan.dr_cluster}@${plan.source_epoch}`,
    )
  const open = plan.partition_groups.find(({ freeze_issued: isFrozen }) => !isFrozen)
  if (open !== undefined) {
    throw refusal(
      `partition group ${open.group_id} is not frozen: FreezePartitionGroup (\`ceptra freeze ${open.group_id}\`) comes first`,
    )
  }
  const verified = plan.wal_shipments.filter((shipment) => shipment.verified)
  const shipped = verified.map(({ group_id: id }) => id)
  const missing = groups.find((id) => !shipped.includes(id))
  if (missing !== undefined)
    throw refusal(`partition group ${missing} has no verified shipment of its log`)
  if (plan.ingress_routes.length === 0)
    throw refusal('ingress_routes is empty: events would go nowhere')
  if (plan.target_epoch <= plan.source_epoch) {
    throw refusal(
      `target_epoch ${plan.target_epoch} must be above source_epoch ${plan.source_epoch}: it fences what still works for the old one`,
    )
  }
  return {
    primary_cluster: plan.primary_cluster,
    dr_cluster: plan.dr_cluster,
    fenced_groups: groups,
    verified_shipments: shipped,
    ingress_rerouted: plan.ingress_routes,
    reconciled_epoch: plan.target_epoch,
  }
}

const refusal = (message: string): CeptraError => new CeptraError('ERR_SETTING', message)
