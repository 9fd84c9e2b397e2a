import test from 'ava'
import type { SwimMessage, SwimOutput } from '../membership/swim.js'
import { Swim } from '../membership/swim.js'
import { seeded } from './support/seeded.js'

const settings = {
  probeIntervalMs: 1_000,
  probeTimeoutMs: 500,
  suspicionMultiplier: 4,
  helpers: 3,
  gossipIntervalMs: 200,
  gossipFanout: 3,
}
const stepMs = 50

interface Flying {
  readonly at: number
  readonly to: string
  readonly message: SwimMessage
}

/** Members in a network of simulated time: it delays, loses and cuts. */
class Network {
  readonly members = new Map<string, Swim>()
  readonly dead = new Set<string>()
  readonly verdicts: { at: number; by: string; id: string; status: string }[] = []
  lossShare = 0
  isCut: (left: string, right: string) => boolean = () => false
  now = 0
  readonly #random: () => number
  #flying: Flying[] = []

  constructor(count: number, seed: number) {
    this.#random = seeded(seed)
    const names = Array.from({ length: count }, (_, position) => `n${position}`)
    for (const id of names) {
      const member = new Swim({ id, address: id, incarnation: 1 }, settings, this.#random)
      for (const other of names) member.introduce(0, { id: other, address: other })
      this.members.set(id, member)
    }
  }

  run(forMs: number): void {
    const end = this.now + forMs
    for (; this.now < end; this.now += stepMs) {
      const due = this.#flying.filter(({ at }) => at <= this.now)
      this.#flying = this.#flying.filter(({ at }) => at > this.now)
      for (const { to, message } of due) {
        const member = this.#living(to)
        if (member !== undefined) this.#execute(to, member.receive(this.now, message))
      }
      for (const id of this.members.keys()) {
        const member = this.#living(id)
        if (member !== undefined) this.#execute(id, member.tick(this.now))
      }
    }
  }

  statusOf(by: string, id: string): string | undefined {
    return this.members
      .get(by)
      ?.members()
      .find((member) => member.id === id)?.status
  }

  #living(id: string): Swim | undefined {
    return this.dead.has(id) ? undefined : this.members.get(id)
  }

  #execute(by: string, outputs: readonly SwimOutput[]): void {
    for (const output of outputs) {
      if (output.kind === 'changed') {
        this.verdicts.push({ at: this.now, by, id: output.id, status: output.status })
      } else if (!this.isCut(by, output.to) && this.#random() >= this.lossShare) {
        const at = this.now + stepMs * Math.ceil(this.#random() * 3)
        this.#flying.push({ at, to: output.to, message: output.message })
      }
    }
  }
}

/** SWIM_SEEDS=10000 makes a campaign of it. */
const seeds = Array.from(
  { length: Number(process.env.SWIM_SEEDS ?? 15) },
  (_, position) => position + 1,
)

test('everybody learns of a dead member, and of no other', (t) => {
  for (const seed of seeds) {
    const count = 3 + (seed % 8)
    const network = new Network(count, seed)
    network.run(5_000)
    network.dead.add('n1')
    network.run(40_000)
    for (const id of network.members.keys()) {
      if (id !== 'n1') t.is(network.statusOf(id, 'n1'), 'failed', `seed ${seed}, ${id}`)
    }
    const wrong = network.verdicts.filter(({ id, status }) => id !== 'n1' && status === 'failed')
    t.deepEqual(wrong, [], `seed ${seed}`)
  }
})

test('a network that loses a tenth of the messages fails nobody', (t) => {
  for (const seed of seeds) {
    const network = new Network(5, seed)
    network.lossShare = 0.1
    network.run(60_000)
    const failed = network.verdicts.filter(({ status }) => status === 'failed')
    t.deepEqual(failed, [], `seed ${seed}`)
  }
})

test('two sides of a cut find each other when it has healed', (t) => {
  for (const seed of seeds) {
    const network = new Network(5, seed)
    const isMinority = (id: string): boolean => id === 'n0' || id === 'n1'
    network.isCut = (left, right) => isMinority(left) !== isMinority(right)
    network.run(60_000)
    t.is(network.statusOf('n2', 'n0'), 'failed', `seed ${seed}`)
    t.is(network.statusOf('n0', 'n1'), 'alive', `seed ${seed}`)

    network.isCut = () => false
    network.run(90_000)
    for (const by of network.members.keys()) {
      for (const id of network.members.keys()) {
        t.is(network.statusOf(by, id), 'alive', `seed ${seed}: ${by} of ${id}`)
      }
    }
  }
})
