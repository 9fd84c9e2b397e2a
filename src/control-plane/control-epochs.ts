/** What a forced recovery does to the versions of `_control`. Pure.
 *
 *  The survivor may lack decisions that other nodes have already followed. Its next version therefore lies above all of theirs: they follow
 *  it again, and no new partition gets the creation number of one that the survivor never heard of. */
import { unchanged } from './control-outcome.js'
import type { ControlOutcome } from './control-outcome.js'
import type { ControlState } from './control-state.js'

/** The epoch of `_control` that its state has recorded. */
export const recordedEpoch = ({ skipped }: ControlState): number => skipped?.at(-1)?.epoch ?? 1

/** @param epoch a time in milliseconds, which no count of decisions since an earlier recovery reaches. */
export function beginEpoch(state: ControlState, epoch: number): ControlOutcome {
  if (epoch <= recordedEpoch(state)) return unchanged(state)
  const version = Math.max(state.version + 1, epoch)
  const skipped = [...(state.skipped ?? []), { after: state.version, epoch, before: version }]
  return unchanged({ ...state, version, skipped })
}

/** What became of a partition that was created at some time.
 *  `unknown`: this state has no record of its creation, so nobody is known to have deleted it. */
export function fateOf(
  state: ControlState,
  { name, created }: { readonly name: string; readonly created: number },
): 'exists' | 'deleted' | 'unknown' {
  if (state.partitions.some((each) => each.name === name && each.created === created))
    return 'exists'
  return isForgotten(state, created) || created > state.version ? 'unknown' : 'deleted'
}

/** Whether a creation was decided by a majority that a forced recovery has lost. */
export const isForgotten = ({ skipped = [] }: ControlState, created: number): boolean =>
  skipped.some(({ after, before }) => after < created && created < before)
