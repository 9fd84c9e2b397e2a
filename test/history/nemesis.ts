import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../src/base/random.js'
import type { Random } from '../../src/base/random.js'
import type { ProcessCluster } from '../../src/testing.js'
import type { Network } from '../cluster/network/network.js'
import type { SmallDisk } from '../cluster/small-disk.js'

export const nemesisNames = ['kill', 'pause', 'partition', 'disk-full'] as const
export type NemesisName = (typeof nemesisNames)[number]

export const isNemesis = (name: string): name is NemesisName =>
  (nemesisNames as readonly string[]).includes(name)

/** What faults are made on. */
export interface Victims {
  readonly cluster: ProcessCluster & { startNode(name: string): Promise<unknown> }
  readonly network: Network
  /** Of the nodes that have one that can be filled. */
  readonly disks: ReadonlyMap<string, SmallDisk>
}

/** Makes one fault after the other on a real cluster, and undoes each before the next. */
export class Nemesis {
  readonly counts: Record<NemesisName, number> = { kill: 0, pause: 0, partition: 0, 'disk-full': 0 }
  readonly #cluster: Victims['cluster']
  readonly #network: Network
  readonly #disks: ReadonlyMap<string, SmallDisk>
  readonly #random: Random
  readonly #kinds: readonly NemesisName[]
  #turnCount = 0

  constructor(
    { cluster, network, disks }: Victims,
    { random, kinds }: { readonly random: Random; readonly kinds: readonly NemesisName[] },
  ) {
    this.#cluster = cluster
    this.#network = network
    this.#disks = disks
    this.#random = random
    this.#kinds = kinds
  }

  /** Whether each kind of fault has had its turn. */
  get hasTriedAll(): boolean {
    return this.#turnCount >= this.#kinds.length
  }

  /** Works until told to stop, and leaves a whole cluster behind. */
  async run(isOver: () => boolean): Promise<void> {
    for (; !isOver() && this.#kinds.length > 0; this.#turnCount++) {
      await sleep(this.#between(200, 600))
      const kind = this.#kinds[this.#turnCount % this.#kinds.length] as NemesisName
      await this.#disturb(kind, this.#anyOf(this.#cluster.names))
    }
  }

  async #disturb(kind: NemesisName, name: string): Promise<void> {
    const durationMs = this.#between(300, 1_200)
    switch (kind) {
      case 'kill':
        await this.#cluster.kill(name)
        await sleep(durationMs)
        await this.#cluster.startNode(name)
        break
      case 'pause':
        this.#cluster.signal(name, 'SIGSTOP')
        await sleep(durationMs)
        this.#cluster.signal(name, 'SIGCONT')
        break
      case 'partition':
        this.#network.isolate(
          this.#cluster.names.indexOf(name),
          this.#anyOf(this.#network.directions),
        )
        await sleep(durationMs)
        this.#network.heal()
        break
      case 'disk-full': {
        const disk = this.#disks.get(name)
        if (disk === undefined) return
        disk.fill()
        await sleep(durationMs)
        disk.free()
      }
    }
    this.counts[kind] += 1
  }

  #anyOf<Choice>(choices: readonly Choice[]): Choice {
    return choices[this.#between(0, choices.length - 1)] as Choice
  }

  #between(min: number, max: number): number {
    return integerBetween(this.#random, min, max)
  }
}
