import { ClustorError } from '../base/errors.js'
import type { AdminRequest } from './http.js'
import { bodyOf, text } from './request-body.js'
import type { Route } from './route.js'
import { seedRefusal } from './seed-refusals.js'
import { ShrinkPlans } from './shrink-plans.js'
import type { ShrinkPlan, ShrinkTarget } from './shrink-plans.js'
import type { AdminSubject } from './subject.js'

/** `/admin/shrink-plan…` as scripts of an earlier system call it. */
export function shrinkRoutes(subject: AdminSubject): readonly Route[] {
  const { administration } = subject
  const plans = new ShrinkPlans()
  const path = '/admin/shrink-plan'
  const answer = async (plan: ShrinkPlan | Promise<ShrinkPlan>): Promise<object> => ({
    plan: plainPlan(await plan),
  })
  return [
    {
      ...{ method: 'get', path, role: 'observer' },
      summary: 'Shrink plans submitted to this node since it started.',
      handle: () => ({ plans: plans.list().map(plainPlan) }),
    },
    {
      ...{ method: 'post', path, role: 'admin', refusal: seedRefusal },
      summary: "Submits a shrink plan: each partition's placement after nodes are removed.",
      handle: async (request) => {
        const [id, targets] = [text(request, 'plan_id'), targetsIn(request)]
        return answer(plans.add(id, targets, await administration.partitions()))
      },
    },
    {
      ...{ method: 'post', path: `${path}/arm`, role: 'admin', call: 'removeNode' },
      summary: "Removes a plan's nodes, and responds when they have left.",
      refusal: seedRefusal,
      handle: (request) =>
        answer(
          plans.arm(text(request, 'plan_id'), administration, String(subject.status()['node'])),
        ),
    },
    {
      ...{ method: 'post', path: `${path}/cancel`, role: 'admin', call: 'resumeNode' },
      summary: "Cancels a plan's unfinished removals.",
      refusal: seedRefusal,
      handle: (request) => answer(plans.cancel(text(request, 'plan_id'), administration)),
    },
  ]
}

const plainPlan = (plan: ShrinkPlan): object => ({
  plan_id: plan.id,
  state: plan.state,
  target_placements: plan.targets.map(({ partition, nodes }) => ({
    prg_id: partition,
    target_members: nodes,
  })),
  leaving_nodes: plan.leaving,
  created_at_ms: plan.createdAtMs,
  armed_at_ms: plan.armedAtMs,
  cancelled_at_ms: plan.cancelledAtMs,
})

/** @throws ERR_INVALID_ARGUMENT */
function targetsIn(request: AdminRequest): readonly ShrinkTarget[] {
  const { target_placements: given } = bodyOf(request)
  if (Array.isArray(given) && given.length > 0 && given.every(isTarget)) {
    return given.map((each) => ({ partition: each.prg_id, nodes: each.target_members }))
  }
  const message =
    'the body lacks the partitions: send "target_placements": [{ "prg_id": "…", "target_members": ["…"] }]'
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

interface GivenTarget {
  readonly prg_id: string
  readonly target_members: readonly string[]
}

function isTarget(value: unknown): value is GivenTarget {
  const { prg_id: partition, target_members: nodes } = (value ?? {}) as Partial<GivenTarget>
  const areNames = Array.isArray(nodes) && nodes.every((node) => typeof node === 'string')
  return typeof partition === 'string' && areNames
}
