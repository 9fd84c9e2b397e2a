import { splitAddress } from './address.js'
import type { InvocationRecord } from './invocation-record.js'
import type { Cause } from './types.js'

/** An instance, or a message for it. */
export interface Party {
  readonly app: string
  readonly address: string
  readonly cause?: Cause | undefined
  readonly isAsk?: boolean | undefined
}

interface Usage {
  count: number
  bytes: number
}

// Every replica applies these bounds and rules, so changing one needs a feature gate.
/** For each app. */
export const deadLetterShare = { count: 10_000, bytes: 64 * 1024 * 1024 }
/** The most that the dead letters of one owner count against the others of its app. */
const ownerShare = { count: deadLetterShare.count / 16, bytes: deadLetterShare.bytes / 16 }

/** The ways to name the owner of a dead letter. The next one is used only if the letters have so many owners that the whole app
 *  would be blocked. For a letter without a cause, they all give its receiver. */
const ownerRules: readonly ((party: Party) => string)[] = [
  // If one key asks another, either may be the one that serves everybody. Refusing these questions stops neither.
  (party) =>
    party.cause !== undefined && party.isAsk === true && hasKey(party.address)
      ? JSON.stringify([party.cause.key, ownerOf(party.address)])
      : causeOrReceiver(party),
  (party) => causeOrReceiver(party),
  // A receiver that fails for many keys owns their dead letters itself. That applies only within
  // one app, because this app's share cannot stop a receiver in another app.
  (party) => (party.cause?.app === party.app ? ownerOf(party.address) : causeOrReceiver(party)),
]

/** How much of its app's share of dead letters each key uses. It follows from the records, and is not saved. */
export class DeadLetterShares {
  readonly #apps = new Map<string, { readonly total: Usage; readonly byRule: readonly Owners[] }>()

  apps(): string[] {
    return [...this.#apps.keys()].sort()
  }

  /** 1 at the limit. */
  fill(app: string): number {
    return fillOf(this.#apps.get(app)?.total ?? unused(), deadLetterShare)
  }

  /** The fill that applies to a party: only an owner of many dead letters is charged for all of its app's. */
  fillFor(party: Party): number {
    const app = chargedAppOf(party)
    let fill = this.fill(app)
    for (const owners of this.#apps.get(app)?.byRule ?? []) {
      if (owners.isAtFault(party)) break
      fill = Math.min(fill, fillOf(owners.capped, deadLetterShare))
    }
    return fill
  }

  /** @param sign 1 for a new dead letter, and -1 for one that leaves. */
  count({ app, address, cause, isAsk, letter, bytes }: InvocationRecord, sign: 1 | -1): void {
    // Only the sender of an undeliverable message can be stopped.
    const isUndeliverable = letter?.reason === 'agent-not-found'
    const party = { app, cause, isAsk, address: isUndeliverable ? letter.message.sender : address }
    const charged = chargedAppOf(party)
    const usage = this.#apps.get(charged) ?? {
      total: unused(),
      byRule: ownerRules.map((rule) => new Owners(rule)),
    }
    usage.total.count += sign
    usage.total.bytes += sign * bytes
    for (const owners of usage.byRule) owners.add(party, { count: sign, bytes: sign * bytes })
    if (usage.total.count === 0) this.#apps.delete(charged)
    else this.#apps.set(charged, usage)
  }
}

/** The dead letters of one app, by the owners that one rule gives them. */
class Owners {
  /** The total in which each owner counts with `ownerShare` at most. */
  readonly capped = unused()
  readonly #usage = new Map<string, Usage>()
  readonly #ownerOf: (party: Party) => string

  constructor(rule: (party: Party) => string) {
    this.#ownerOf = rule
  }

  isAtFault(party: Party): boolean {
    return fillOf(this.#usage.get(this.#ownerOf(party)) ?? unused(), ownerShare) >= 1
  }

  add(party: Party, change: Usage): void {
    const owner = this.#ownerOf(party)
    const own = this.#usage.get(owner) ?? unused()
    for (const unit of ['count', 'bytes'] as const) {
      this.capped[unit] -= Math.min(own[unit], ownerShare[unit])
      own[unit] += change[unit]
      this.capped[unit] += Math.min(own[unit], ownerShare[unit])
    }
    if (own.count === 0) this.#usage.delete(owner)
    else this.#usage.set(owner, own)
  }
}

const unused = (): Usage => ({ count: 0, bytes: 0 })

const fillOf = ({ count, bytes }: Usage, share: Usage): number =>
  Math.max(count / share.count, bytes / share.bytes)

const chargedAppOf = ({ app, cause }: Party): string => cause?.app ?? app

const hasKey = (address: string): boolean => splitAddress(address).key !== undefined

const causeOrReceiver = ({ address, cause }: Party): string =>
  cause === undefined ? ownerOf(address) : `/${cause.key}`

/** A key is one owner in all agents of its app. An instance without a key is an owner of its own. */
function ownerOf(address: string): string {
  const { name, key } = splitAddress(address)
  return key === undefined ? name : `/${key}`
}
