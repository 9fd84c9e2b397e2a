import { splitAddress } from './address.js'
import type { InvocationRecord } from './invocation-record.js'

interface Usage {
  count: number
  bytes: number
}

interface AppUsage {
  readonly total: Usage
  /** The total in which each owner counts with `ownerShare` at most. */
  readonly capped: Usage
  readonly owners: Map<string, Usage>
}

// Every replica applies these bounds, so changing one needs a feature gate.
/** For each app. */
export const deadLetterShare = { count: 10_000, bytes: 64 * 1024 * 1024 }
/** The most that the dead letters of one key count against the other keys of its app. */
const ownerShare = { count: deadLetterShare.count / 16, bytes: deadLetterShare.bytes / 16 }

/** How much of its app's share of dead letters each key uses. It follows from the records, and is not saved. */
export class DeadLetterShares {
  readonly #apps = new Map<string, AppUsage>()

  /** 1 at the limit. With an address, the fill that applies to that instance: only a key with many dead letters of its own is
   *  charged for all of its app's. */
  fill(app: string, address?: string): number {
    const usage = this.#apps.get(app)
    if (usage === undefined) return 0
    const isAtFault =
      address === undefined ||
      fillOf(usage.owners.get(ownerOf(address)) ?? unused(), ownerShare) >= 1
    return fillOf(isAtFault ? usage.total : usage.capped, deadLetterShare)
  }

  /** @param sign 1 for a new dead letter, and -1 for one that leaves. */
  count({ app, address, letter, bytes }: InvocationRecord, sign: 1 | -1): void {
    // Only the sender of an undeliverable message can be stopped.
    const owner = ownerOf(letter?.reason === 'agent-not-found' ? letter.message.sender : address)
    const usage = this.#apps.get(app) ?? {
      total: unused(),
      capped: unused(),
      owners: new Map<string, Usage>(),
    }
    const own = usage.owners.get(owner) ?? unused()
    const change = { count: sign, bytes: sign * bytes }
    for (const unit of ['count', 'bytes'] as const) {
      usage.capped[unit] -= Math.min(own[unit], ownerShare[unit])
      own[unit] += change[unit]
      usage.capped[unit] += Math.min(own[unit], ownerShare[unit])
      usage.total[unit] += change[unit]
    }
    if (own.count === 0) usage.owners.delete(owner)
    else usage.owners.set(owner, own)
    if (usage.total.count === 0) this.#apps.delete(app)
    else this.#apps.set(app, usage)
  }
}

const unused = (): Usage => ({ count: 0, bytes: 0 })

const fillOf = ({ count, bytes }: Usage, share: Usage): number =>
  Math.max(count / share.count, bytes / share.bytes)

/** A key is one owner in all agents of its app. An instance without a key is an owner of its own. */
function ownerOf(address: string): string {
  const { name, key } = splitAddress(address)
  return key === undefined ? name : `/${key}`
}
