import { CeptraError } from '../errors.js'
import { assertShape } from './shape.js'

/** The pods of a StatefulSet, and what is wanted of them. */
export interface PodSpec {
  readonly cp_quorum: number
  readonly partitions: readonly string[]
  readonly pods: readonly {
    readonly name: string
    readonly ordinal: number
    readonly ready: boolean
  }[]
}

export interface PodPlan {
  readonly voters: readonly string[]
  readonly learners: readonly string[]
  readonly assignments: Readonly<Record<string, readonly string[]>>
}

/** What a pod does before it stops. */
export interface PreStopPlan {
  readonly transfer_to: string | null
  readonly fence_epoch: number
}

/** @throws ERR_PAYLOAD_INVALID for what is no such spec. */
export function readSpec(value: unknown): PodSpec {
  const pod = { name: 'string', ordinal: 'number', ready: 'boolean' } as const
  assertShape(value, { cp_quorum: 'number', partitions: ['string'], pods: [pod] }, 'spec')
  const spec = value as PodSpec
  if (spec.cp_quorum > 0 && new Set(spec.pods.map(({ name }) => name)).size === spec.pods.length)
    return spec
  throw new CeptraError(
    'ERR_PAYLOAD_INVALID',
    'the spec needs a cp_quorum from 1, and each pod once',
  )
}

/** The first ready pods vote, all others learn; partitions go round the ready ones.
 *  @throws ERR_SETTING when fewer are ready than must vote. */
export function planPods({ cp_quorum: quorum, partitions, pods }: PodSpec): PodPlan {
  const sorted = [...pods].sort((a, b) => a.ordinal - b.ordinal)
  const ready = sorted.filter((pod) => pod.ready).map(({ name }) => name)
  if (ready.length < quorum) {
    const message = `${ready.length} pods are ready, and ${quorum} must vote: start more first`
    throw new CeptraError('ERR_SETTING', message)
  }
  const voters = ready.slice(0, quorum)
  const assignments: Record<string, string[]> = {}
  for (const [position, partition] of partitions.entries()) {
    const pod = ready[position % ready.length] ?? ''
    assignments[pod] = [...(assignments[pod] ?? []), partition]
  }
  const learners = sorted.map(({ name }) => name).filter((name) => !voters.includes(name))
  return { voters, learners, assignments }
}

/** A leader hands over to the first other ready pod; the epoch rises in any case. */
export function planPreStop(
  { pods }: PodSpec,
  { pod, leader, epoch }: { pod: string; leader: string; epoch: number },
): PreStopPlan {
  const others = pods.filter(({ name, ready }) => ready && name !== pod)
  const [next] = [...others].sort((a, b) => a.ordinal - b.ordinal)
  return { transfer_to: pod === leader ? (next?.name ?? null) : null, fence_epoch: epoch + 1 }
}
