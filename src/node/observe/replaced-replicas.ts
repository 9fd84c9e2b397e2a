import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import { singleFlight } from '../../base/single-flight.js'
import { readablePaths } from '../../os/pinned-paths.js'
import type { ReplacedFacts } from '../../telemetry/facts.js'
import { listAside, listCopiesIn } from '../replicas/copies.js'
import type { LogRepair } from '../replicas/repairs.js'

/** Well below the second after which a node that does not report counts as silent. */
const waitMsMax = 250

/** The replicas that a node has set aside in `damaged-<ms>/`. */
export class ReplacedReplicas {
  readonly #dataDir: string
  readonly #repairs: () => readonly LogRepair[]
  #found: readonly ReplacedFacts[] = []

  constructor(dataDir: string, repairs: () => readonly LogRepair[]) {
    this.#dataDir = dataDir
    this.#repairs = repairs
  }

  /** What is on the disk, or what was found last if the disk fails or hangs. */
  async recent(): Promise<readonly ReplacedFacts[]> {
    await Promise.race([this.#look().catch(() => null), pause(waitMsMax, null, { ref: false })])
    return this.#found
  }

  readonly #look = singleFlight(async (): Promise<void> => {
    const asides = await listAside(this.#dataDir)
    const repairs = asides.length === 0 ? [] : this.#repairs()
    const found = asides.map((aside) => this.#replicasIn(aside, repairs))
    this.#found = (await Promise.all(found)).flat()
  })

  async #replicasIn(aside: string, repairs: readonly LogRepair[]): Promise<ReplacedFacts[]> {
    const atMs = Number(path.basename(aside).split('-')[1])
    const corrupt = repairs.filter((each) => each.isCorrupt === true && each.sinceMs <= atMs)
    return (await listCopiesIn(aside)).map((partition) => ({
      partition,
      directory: readablePaths(path.join(aside, partition)),
      corruption: corrupt.find((each) => each.partition === partition)?.damage ?? null,
    }))
  }
}
