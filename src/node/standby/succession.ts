/** The fences with which an application begins and ends. */
import type { ApplicationEnding } from '../../apply/state-machine.js'
import type { ApplicationFence } from '../../database/standby/fence.js'

/** An application that has run for this long has not crashed at its start. */
export const settledMs = 30_000

export function fenceAfter(
  current: ApplicationFence | null,
  own: Pick<ApplicationFence, 'id' | 'node' | 'staleMs' | 'failoverMs' | 'sinceMs'>,
): ApplicationFence {
  if (current === null)
    return { ...own, generation: 1, previous: null, cause: 'first-start', crashCount: 0 }
  const { node, ended } = current
  const next = {
    ...own,
    generation: current.generation + 1,
    staleMs: Math.max(own.staleMs, current.staleMs),
  }
  // An earlier attempt has fenced this database, but not all others.
  if (current.id === own.id) {
    const { previous, cause, crashCount } = current
    return { ...next, previous, cause, crashCount }
  }
  const cause = ended?.how ?? (node === own.node ? 'restarted' : 'silent')
  return { ...next, previous: node, cause, crashCount: ended ? current.crashCount : 0 }
}

export interface Ending {
  readonly how: ApplicationEnding
  readonly atMs: number
  readonly ranMs: number
  /** For how long an earlier application may still read. This one has stopped its own reads. */
  readonly staleMs: number
  readonly successor: string | null
}

export function endedFence(own: ApplicationFence, ending: Ending): ApplicationFence {
  const { how, atMs, ranMs, staleMs, successor } = ending
  const earlierCount = ranMs < settledMs ? own.crashCount : 0
  const crashCount = how === 'crashed' ? earlierCount + 1 : 0
  return { ...own, staleMs, crashCount, ended: { how, atMs }, ...(successor && { successor }) }
}
