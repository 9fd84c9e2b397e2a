import type { WarmupRecord } from 'clustor/control'

type Report = Pick<WarmupRecord, 'state' | 'checkpointIndex' | 'updatedAtMs'>

/** What is known of a staged version in one partition. */
export interface Shadow {
  readonly partition: string
  /** The last entry that was applied when the activation was asked for. */
  readonly headIndex: number
  readonly voterCount: number
  readonly reports: readonly Report[]
}

interface GateOptions {
  readonly nowMs: number
  readonly graceMs: number
  /** Partitions that the operator does not want to wait for. */
  readonly overrides: readonly string[]
}

/** From the best to the worst. */
const states = ['READY', 'WAITING_FOR_WAL', 'REPLAYING', 'TIMEOUT', 'PENDING'] as const
type ShadowState = (typeof states)[number]

export interface GateVerdict {
  readonly decision: 'Ready' | 'Pending' | 'RequiresOverride'
  readonly blocked: readonly { readonly partition: string; readonly state: ShadowState }[]
}

/** A replica that meets an activation before its version has read the log takes no events until it has. So a majority must have read
 *  up to the head: that a replica was ready some time ago is not enough, for it may have started again since. */
export function judgeShadows(shadows: readonly Shadow[], options: GateOptions): GateVerdict {
  const blocked = shadows
    .map((shadow) => ({ partition: shadow.partition, state: stateOfMajority(shadow, options) }))
    .filter(({ partition, state }) => state !== 'READY' && !options.overrides.includes(partition))
  if (blocked.some(({ state }) => state === 'TIMEOUT'))
    return { decision: 'RequiresOverride', blocked }
  return { decision: blocked.length === 0 ? 'Ready' : 'Pending', blocked }
}

function stateOfMajority(
  { reports, headIndex, voterCount }: Shadow,
  { nowMs, graceMs }: GateOptions,
): ShadowState {
  const stateOf = ({ state, checkpointIndex, updatedAtMs }: Report): ShadowState => {
    if (state === 'Ready' && checkpointIndex >= headIndex) return 'READY'
    if (nowMs - updatedAtMs > graceMs) return 'TIMEOUT'
    return state === 'Ready' ? 'WAITING_FOR_WAL' : 'REPLAYING'
  }
  const ranked = reports.map(stateOf).sort((a, b) => states.indexOf(a) - states.indexOf(b))
  return ranked[Math.floor(voterCount / 2)] ?? 'PENDING'
}
