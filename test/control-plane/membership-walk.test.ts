import test from 'ava'

import { asIndex, asReplica } from '../../src/base/ids.js'
import type { ReplicaId } from '../../src/base/ids.js'
import { SeededRandom } from '../../src/base/random.js'
import { nextMembershipStep } from '../../src/control-plane/membership-plan.js'
import type { WantedMembers } from '../../src/control-plane/membership-plan.js'
import { changeMembership } from '../../src/raft/membership-change.js'
import type { MembershipConfiguration } from '../../src/raft/membership.js'

const walks = 2_000
const stepsMax = 60

/** A cluster in which nodes die, live and lag while its members are changed. */
class Walk {
  readonly #random: SeededRandom
  readonly #alive = new Set<ReplicaId>()
  readonly #caughtUp = new Set<ReplicaId>()
  configuration: MembershipConfiguration
  leader: ReplicaId

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    const founders = this.#some(1 + this.#below(5))
    for (const id of founders) this.#revive(id)
    this.leader = founders[0] ?? asReplica(1)
    const none = { outgoing: [], learners: [], learnersNext: [], autoLeave: false }
    this.configuration = { incoming: founders, ...none }
  }

  wanted(): WantedMembers {
    const [first, ...others] = this.#some(2 + this.#below(5))
    const voters = first === undefined ? [] : [first, ...others.slice(1)]
    return { voters, learners: others.slice(0, 1) }
  }

  hasMajority(): boolean {
    const { incoming } = this.configuration
    return incoming.filter((id) => this.#alive.has(id)).length > incoming.length / 2
  }

  /** One step, as a leader takes it. @returns whether there is nothing left to do. */
  step(wanted: WantedMembers): boolean {
    const { configuration, leader } = this
    const members = [...configuration.incoming, ...configuration.learners]
    const peers = members
      .filter((id) => id !== leader)
      .map((replica) => ({
        replica,
        matchIndex: asIndex(this.#caughtUp.has(replica) ? 1_000_000 : 1),
        // A node that has just died was still heard of lately.
        isActive: this.#alive.has(replica) || this.#below(2) === 0,
        isUnreachable: !this.#alive.has(replica),
      }))
    const absent = peers.filter(({ isActive }) => !isActive).map(({ replica }) => replica)
    const view = { self: leader, configuration, lastIndex: asIndex(1_000_000), peers, absent }
    const next = nextMembershipStep(view, wanted)
    if (next.kind === 'hand-over') this.leader = next.to
    if (next.kind !== 'change') return next.kind === 'settled'
    const result = changeMembership(configuration, next.change)
    if (result.kind === 'refused') throw new Error(result.reason)
    this.configuration = result.configuration
    return false
  }

  /** Somebody dies, or catches up. A leader that dies is followed by somebody else, if anybody can. */
  disturb(): void {
    const [id = this.leader] = this.#some(1)
    if (this.#below(3) > 0 || id === this.leader) this.#caughtUp.add(id)
    else this.#alive.delete(id)
    if (!this.hasMajority()) this.#revive(id)
  }

  reviveAll(): void {
    for (let id = 1; id <= 9; id++) this.#revive(asReplica(id))
  }

  #revive(id: ReplicaId): void {
    this.#alive.add(id)
    this.#caughtUp.add(id)
  }

  #some(count: number): ReplicaId[] {
    const ids = Array.from({ length: 9 }, (_, at) => asReplica(at + 1))
    return Array.from({ length: count }, () => ids.splice(this.#below(ids.length), 1)).flat()
  }

  #below(limit: number): number {
    return this.#random.nextUint32() % limit
  }
}

test('whatever is wanted and whoever dies, no step takes the majority away, and in the end it is as wanted', (t) => {
  for (let seed = 1; seed <= walks; seed++) {
    const walk = new Walk(seed)
    const wanted = walk.wanted()
    for (let at = 0; at < 20; at++) {
      walk.step(wanted)
      if (!walk.hasMajority()) return t.fail(`seed ${seed}: step ${at} took the majority away`)
      walk.disturb()
    }
    walk.reviveAll()
    let steps = 0
    while (!walk.step(wanted)) {
      if (++steps > stepsMax) return t.fail(`seed ${seed}: it never ends`)
    }
    const { incoming, learners } = walk.configuration
    if (incoming.join() !== [...wanted.voters].sort((a, b) => a - b).join()) {
      return t.fail(`seed ${seed}: ${incoming.join()} vote, wanted ${wanted.voters.join()}`)
    }
    if (learners.join() !== wanted.learners.join()) return t.fail(`seed ${seed}: learners`)
  }
  t.pass()
})
