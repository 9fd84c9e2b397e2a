import type { Applier } from '../../apply/applier.js'
import { encodeSessionCommand } from '../../apply/command.js'
import type { SessionOwner } from '../../apply/command.js'
import type { Fence, FenceChange } from '../../apply/fence.js'
import type { StateMachine } from '../../apply/state-machine.js'
import type { LogIndex } from '../../base/ids.js'
import { checkedPosition } from '../../base/values.js'
import { entryKinds } from '../../raft/entry-range.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import type { ReplicaLoop } from '../loop/loop.js'
import type { Proposer } from '../proposals/proposer.js'
import type { SessionOptions } from '../replica-api.js'
import type { ReplicaOptions } from '../replica-options.js'
import { sessionAccess } from './session-access.js'
import type { SessionAccess } from './session-access.js'

interface SessionParts<Machine extends StateMachine> {
  readonly options: ReplicaOptions<Machine>
  readonly loop: ReplicaLoop
  readonly applier: Applier
  readonly proposer: Proposer
}

/** Proposes the entries that the applier handles without the state machine: those of sessions and of the fence. */
export class SessionCommands<Machine extends StateMachine> {
  readonly #parts: SessionParts<Machine>

  constructor(parts: SessionParts<Machine>) {
    this.#parts = parts
  }

  /** @returns the id of the new session, as callers know it. */
  async open(call: SessionOptions): Promise<LogIndex> {
    const { options, proposer } = this.#parts
    const { sessionsMax, sessionResultsMax } = options.settings
    const limits = { sessionsMax, answersMax: sessionResultsMax }
    const asked = call.owner ?? null
    const owner = options.sessionOwner?.(asked) ?? asked
    const id = proposer.sessionIds.choose()
    const bytes = encodeSessionCommand({ kind: 'open-session', limits, owner, id })
    const { index } = await proposer.add(entryKinds.session, bytes, call)
    return proposer.sessionIds.external(id ?? index)
  }

  access(session: LogIndex, owner: SessionOwner): SessionAccess {
    const { loop, applier, proposer } = this.#parts
    return sessionAccess(loop, applier, proposer.sessionIds.internal(session), owner)
  }

  async close(session: LogIndex, call: CallOptions): Promise<void> {
    const { proposer } = this.#parts
    const id = proposer.sessionIds.internal(checkedPosition(session, 'session'))
    const bytes = encodeSessionCommand({ kind: 'close-session', session: id })
    await proposer.add(entryKinds.session, bytes, call)
  }

  async changeFence(change: FenceChange, call: CallOptions): Promise<Fence> {
    checkedPosition(change.epoch, 'epoch')
    const bytes = encodeSessionCommand(change)
    return (await this.#parts.proposer.add(entryKinds.session, bytes, call)).result as Fence
  }
}
