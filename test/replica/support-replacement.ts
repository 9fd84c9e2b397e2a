import { LeaderReplacement } from '../../src/replica/loop/leader-replacement.js'
import type { ReplacementParts } from '../../src/replica/loop/leader-replacement.js'

export const syncStallMs = 1_000
export const idle = { followedTerm: null, isAppending: false, isTransferring: false }

type Given = Pick<ReplacementParts, 'core'> &
  Partial<Omit<ReplacementParts, 'executor' | 'settings'>> & {
    readonly executor: { readonly durableIndex: number; readonly lastingRefusal?: object | null }
    readonly settings?: Partial<ReplacementParts['settings']>
  }

export const replacementOf = ({ executor, settings, ...parts }: Given): LeaderReplacement =>
  new LeaderReplacement({
    sender: { waitsForDisk: false, cannotRead: false },
    planTransfer: () => undefined,
    ...parts,
    executor: executor as ReplacementParts['executor'],
    settings: {
      syncStallMs,
      tickMs: 10,
      electionTimeoutMsMax: 100,
      electionPatienceMs: 0,
      diskLagMsMax: 0,
      ...settings,
    },
  })
