/** The calls that one node makes to another, and who answers them here (docs/reference/peer-protocol.md). */
import { ClustorError } from '../../base/errors.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'

/** Answered only by the leader of the partition that the request names. */
export type LeaderCallName =
  'compare' | 'confirm' | 'decide' | 'fence' | 'members' | 'release' | 'transfer'

/** The names on the wire. */
export type PeerCallName =
  | LeaderCallName
  | ('invite' | 'whereabouts' | 'join' | 'introduce' | 'admit')
  | ('admit-gates' | 'prepare-adoption' | 'adopted')
  | ('anchors' | 'note-anchors' | 'copy')
  | ('expect-mark' | 'digest' | 'note-comparison' | 'offer-snapshot' | 'rebuild')
  | ('epoch' | 'leave-epoch' | 'roll-back' | 'check-rollback' | 'accept-rollback')
  | ('keys' | 'prepare-keys')
  | 'end-override'
  | ('capacity' | 'replica-sizes')
  | 'asleep'
  | ('is-converting' | 'log-needs')
  | ('facts' | 'led' | 'load' | 'machine-offer')
  | ('machine-standing' | 'ask-replacement' | 'replace-outvoted' | 'offer-state' | 'expect-stall')
  | ('spare-space' | 'claim-space' | 'write-room')
  | ('vacuum' | 'application-silence' | 'standby-readiness')

export type PeerHandler = (request: ControlMap) => Promise<ControlMap>
export type PeerHandlers = Readonly<Partial<Record<PeerCallName, PeerHandler>>>

type Surround = (request: ControlMap, answer: () => Promise<ControlMap>) => Promise<ControlMap>

/** A node that belongs to no cluster yet, or to another of the same name, may make these. */
const discoveryCalls: readonly unknown[] = ['invite', 'whereabouts'] satisfies PeerCallName[]

export class PeerCalls {
  readonly #table = new Map<unknown, { handle: PeerHandler; isActive: () => boolean }>()
  readonly #assertOwnCluster: (request: ControlMap) => void

  #surround: Surround = (_request, answer) => answer()

  /** @param assertOwnCluster throws for a request from another cluster. */
  constructor(assertOwnCluster: (request: ControlMap) => void) {
    this.#assertOwnCluster = assertOwnCluster
  }

  /** @param isActive while it returns false, these calls are unknown. */
  add(handlers: PeerHandlers, isActive = (): boolean => true): void {
    for (const [name, handle] of Object.entries(handlers)) {
      if (this.#table.has(name)) throw new TypeError(`peer call ${name} has two handlers`)
      this.#table.set(name, { handle, isActive })
    }
  }

  /** Lets one function act before and after every handler. */
  surround(surround: Surround): void {
    this.#surround = surround
  }

  /** @param assertAwaited see CallHandler. @throws ERR_CLUSTER_MISMATCH; (rejects) ERR_PROTOCOL for an unknown call. */
  answer(request: ControlMap, assertAwaited?: () => void): Promise<ControlMap> {
    const { call } = request
    if (!discoveryCalls.includes(call)) this.#assertOwnCluster(request)
    const row = this.#table.get(call)
    if (row?.isActive() === true) {
      return this.#surround(request, () => {
        assertAwaited?.()
        return row.handle(request)
      })
    }
    return Promise.reject(
      new ClustorError('ERR_PROTOCOL', `unknown peer call ${JSON.stringify(call)}`),
    )
  }
}
