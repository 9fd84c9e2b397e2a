/** An origin names one history of a log: `craton/CLUSTER/ID`, and after recoveries `craton/CLUSTER/ID/COUNT/STEP/…` with a step
 *  `SIZE-RANDOM[-EPOCH]` for each. So two origins alone tell where their histories part. Earlier releases wrote COUNT without steps. */

/** One recovery. */
export interface OriginStep {
  /** Records that the new history is known to share with the one that it left. */
  readonly size: number
  readonly random: string
  /** The engine's epoch that a forced recovery began; null for a restore. */
  readonly epoch: number | null
}

interface Origin {
  readonly log: string
  /** 1, plus the recoveries of earlier releases. */
  readonly countBefore: number
  readonly steps: readonly OriginStep[]
}

/** The HTTP header in which a feed names its origin, and a client that of the position which it resumes at. */
export const originHeader = 'craton-origin'

const epochRadix = 36

/** What all origins of one log have in common: the origin that it was founded with. */
export const logNameOf = (origin: string): string => parse(origin).log

/** The recovery that began a history; null for the first one, and for one that an earlier release began. */
export const lastStepOf = (origin: string): OriginStep | null => parse(origin).steps.at(-1) ?? null

/** The origin of the history that a recovery begins. */
export function nextOrigin(origin: string, step: OriginStep): string {
  const parsed = parse(origin)
  return format({ ...parsed, steps: [...parsed.steps, step] })
}

/** The origin that the first `size` records belong to: a backup of an earlier position lacks the later recoveries. */
export function originAt(origin: string, size: number): string {
  const parsed = parse(origin)
  const later = parsed.steps.findIndex((step) => step.size >= size)
  return later < 0 ? origin : format({ ...parsed, steps: parsed.steps.slice(0, later) })
}

/** How many records two histories share: Infinity for one and the same, null if a recovery of an earlier release lies between them. */
export function sharedSize(oneOrigin: string, otherOrigin: string): number | null {
  const [one, other] = [parse(oneOrigin), parse(otherOrigin)]
  if (one.log !== other.log) return 0
  if (one.countBefore !== other.countBefore) return null
  const isShared = (step: OriginStep, order: number): boolean =>
    step.size === other.steps[order]?.size && step.random === other.steps[order].random
  const differing = one.steps.findIndex((step, order) => !isShared(step, order))
  const first = differing < 0 ? one.steps.length : differing
  const steps = [...one.steps.slice(first), ...other.steps.slice(first)]
  return Math.min(...steps.map(({ size }) => size))
}

/** Whether a text from a client has the form of an origin. */
export const isOrigin = (text: string): boolean =>
  /^craton\/[^/]+\/[^/]+(\/\d{1,9}(\/\d{1,15}-[0-9a-f]+(-[0-9a-z]+)?)*)?$/.test(text)

function parse(origin: string): Origin {
  const parts = origin.split('/')
  const steps = parts.slice(4).map((text) => {
    const [size, random = '', epoch] = text.split('-')
    return {
      size: Number(size),
      random,
      epoch: epoch === undefined ? null : Number.parseInt(epoch, epochRadix),
    }
  })
  const countBefore = Number(parts[3] ?? 1) - steps.length
  return { log: parts.slice(0, 3).join('/'), countBefore, steps }
}

function format({ log, countBefore, steps }: Origin): string {
  const count = countBefore + steps.length
  const texts = steps.map(({ size, random, epoch }) =>
    [size, random, ...(epoch === null ? [] : [epoch.toString(epochRadix)])].join('-'),
  )
  return count === 1 ? log : [log, count, ...texts].join('/')
}
