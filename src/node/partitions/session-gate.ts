import { ClustorError } from '../../base/errors.js'
import type { Replica } from '../../replica/replica.js'
import type { RequestStamp } from '../../transport/wire/client-service.js'

/** A proposal of somebody who says that a session is his. */
export interface SessionProposal {
  readonly stamp: RequestStamp
  readonly owner: string
  readonly propose: () => void
  readonly refuse: (error: ClustorError) => void
}

/** Lets proposals into the sessions of those who made them, in the order in which they came.
 *
 *  A number of a session is used once. Whoever took the next one of somebody else would have his own command applied, and the owner
 *  of the session would be told that it was his. */
export class SessionGate {
  readonly #replica: Pick<Replica, 'sessionAccess' | 'nextChange'>
  /** They came before this leader knew every session. */
  readonly #held: SessionProposal[] = []

  constructor(replica: Pick<Replica, 'sessionAccess' | 'nextChange'>) {
    this.#replica = replica
  }

  enter(proposal: SessionProposal): void {
    if (this.#held.length === 0 && this.#decide(proposal)) return
    this.#held.push(proposal)
    if (this.#held.length === 1) this.#wait()
  }

  #wait(): void {
    // A replica that has stopped refuses the proposals itself.
    const look = (): void => this.#release()
    this.#replica.nextChange().then(look, look)
  }

  #release(): void {
    for (let next = this.#held[0]; next !== undefined; next = this.#held[0]) {
      if (!this.#decide(next)) {
        this.#wait()
        return
      }
      this.#held.shift()
    }
  }

  /** @returns false when it is too early. */
  #decide({ stamp, owner, propose, refuse }: SessionProposal): boolean {
    const access = this.#replica.sessionAccess(stamp.session, owner)
    if (access === 'later') return false
    if (access === 'allowed') propose()
    else refuse(access === 'foreign' ? foreign(stamp) : unknown(stamp))
    return true
  }
}

const foreign = ({ session }: RequestStamp): ClustorError =>
  new ClustorError(
    'ERR_FORBIDDEN',
    `session ${session} belongs to another identity; open a new session`,
    {
      fields: { session },
    },
  )

const unknown = ({ session, sequence }: RequestStamp): ClustorError =>
  new ClustorError(
    'ERR_SESSION_EXPIRED',
    `session ${session} is unknown or has expired; open a new session`,
    { fields: { session, sequence } },
  )
