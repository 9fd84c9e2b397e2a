/** Whether a partition takes proposals: part of its replicated state, so that every replica refuses the same ones. */
import { ClustorError } from '../base/errors.js'
import { Refused } from './refusal.js'

/** Freezes or thaws a partition. */
export interface FenceChange {
  /** `freeze` makes the partition reject writes; `thaw` makes it accept them again. */
  readonly kind: 'freeze' | 'thaw'
  /** Of the freeze that begins, larger than all before it, or of the one that ends; 0: the next one, or whichever there is. */
  readonly epoch: number
}

/** Where a partition stands. */
export interface Fence {
  /** Of the newest freeze; 0 before the first one. */
  readonly epoch: number
  /** True while the partition rejects writes with ERR_FROZEN. */
  readonly isFrozen: boolean
}

export const noFence: Fence = { epoch: 0, isFrozen: false }

/** What a change makes of a fence. The same change again changes nothing. */
export function changeFence(fence: Fence, { kind, epoch }: FenceChange): Fence | Refused {
  const isSame = epoch === 0 || epoch === fence.epoch
  if (kind === 'thaw') {
    return isSame || !fence.isFrozen ? { ...fence, isFrozen: false } : otherFreeze(fence, epoch)
  }
  if (fence.isFrozen && isSame) return fence
  const next = epoch === 0 ? fence.epoch + 1 : epoch
  return next > fence.epoch ? { epoch: next, isFrozen: true } : otherFreeze(fence, epoch)
}

/** What a proposal hears; null while the partition takes them. */
export function frozen({ epoch, isFrozen }: Fence): ClustorError | null {
  if (!isFrozen) return null
  const message = `the partition is frozen, with fence epoch ${epoch}: writes are rejected until it is thawed`
  return new ClustorError('ERR_FROZEN', message, { fields: { fenceEpoch: epoch } })
}

const otherFreeze = (fence: Fence, epoch: number): Refused =>
  new Refused(
    'ERR_FENCE_EPOCH',
    `the partition knows fence epoch ${fence.epoch}${fence.isFrozen ? ', with which it is frozen' : ''}; ${epoch} is another one`,
    { observed: epoch, expected: fence.epoch },
  )
