import type { StateMachine } from '../../apply/state-machine.js'
import type { LogIndex } from '../../base/ids.js'
import { entryKinds } from '../../raft/entry-range.js'
import type { MembershipChangeResult } from '../../raft/membership-change.js'
import { decodeMembershipChange } from '../../raft/membership-codec.js'
import type { MembershipChange, MembershipConfiguration } from '../../raft/membership.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import type { ReplicaLoop } from '../loop/loop.js'
import type { ReplicaOptions } from '../replica-options.js'
import { assertMembers, membershipPayload } from './membership-entry.js'
import { tooLarge } from './proposal-errors.js'
import type { Proposer } from './proposer.js'

interface MembershipParts<Machine extends StateMachine> {
  readonly options: ReplicaOptions<Machine>
  readonly loop: ReplicaLoop
  readonly proposer: Proposer
}

/** Proposes changes of a partition's members, and puts the committed ones in force. */
export class MembershipChanges<Machine extends StateMachine> {
  appliedCount = 0
  readonly #parts: MembershipParts<Machine>

  constructor(parts: MembershipParts<Machine>) {
    this.#parts = parts
  }

  /** @returns the configuration after the change. */
  async change(change: MembershipChange, call: CallOptions): Promise<MembershipConfiguration> {
    const { options, proposer } = this.#parts
    const bytes = membershipPayload(change)
    assertMembers(change, (id) => options.addressOf(id) !== null)
    const { payloadBytesMax } = options.settings
    if (bytes.length > payloadBytesMax) throw tooLarge(bytes.length, payloadBytesMax)
    const { result } = await proposer.add(entryKinds.membership, bytes, call)
    return result as MembershipConfiguration
  }

  apply(payload: Uint8Array, index: LogIndex): MembershipChangeResult {
    const { options, loop } = this.#parts
    const change = decodeMembershipChange(payload)
    const result = loop.applyMembership(change, index)
    this.appliedCount += 1
    if (result.kind === 'changed') options.membershipApplied?.(result.configuration, index, change)
    return result
  }
}
