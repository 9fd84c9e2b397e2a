/** What people and programs are told about the repairs of a node. */
import type { Partition } from '../../replica/replica.js'
import type { Finding } from './findings.js'

/** A partition whose log this node has lost, and how far it is back. */
export interface LogRepair {
  /** The name of the partition whose local replica is being replaced. */
  readonly partition: string
  /** What was found. */
  readonly damage: string
  /** Present if the files were corrupt, and not only outdated or missing. */
  readonly isCorrupt?: true
  /** Milliseconds since 1970. */
  readonly sinceMs: number
  /** `waiting`: until the leader has let go of the lost log. `filling`: its entries come back. `done`: it votes again. */
  readonly state: 'waiting' | 'filling' | 'done'
  /** Why it waits; null while nothing stands in the way. */
  readonly obstacle: string | null
}

/** What a repair or a rollback has set aside. */
export interface DamagedFiles {
  /** The path of the directory that now holds the files. */
  readonly directory: string
  /** The total size of the files that were set aside. */
  readonly bytes: number
}

/** What a node does about damaged data of its own. */
export interface NodeRepairs {
  /** Since the node was opened. */
  list(): readonly LogRepair[]
  /** What was put aside. */
  damagedFiles(): Promise<readonly DamagedFiles[]>
  /** Removes what of it is redundant or abandoned. @throws ERR_BUSY if a copy had to stay. */
  forget(): Promise<readonly DamagedFiles[]>
  /** Replaces what the node holds of a partition by a copy from the others; that has begun when it returns. @throws ERR_NOT_FOUND */
  replace(partition: string): void
}

/** The progress of one replacement. */
export class Repair {
  /** Null if it began before the node was started. */
  readonly finding: Finding | null
  readonly #partition: string
  readonly #sinceMs = Date.now()
  #obstacle: string | null = null
  #isReleased = false
  #replica: Partition | undefined

  constructor(partition: string, finding: Finding | null) {
    this.#partition = partition
    this.finding = finding
  }

  get row(): LogRepair {
    const { log, error } = this.finding ?? {}
    const isWhole = this.#replica?.status().abstains === false
    return {
      partition: this.#partition,
      damage: error?.message ?? 'found before this node was started',
      sinceMs: this.#sinceMs,
      ...(log === 'corrupt' && error?.code !== 'ERR_INDEX_COMPACTED' && { isCorrupt: true }),
      state: isWhole ? 'done' : this.#isReleased ? 'filling' : 'waiting',
      obstacle: this.#isReleased ? null : this.#obstacle,
    }
  }

  noteObstacle(why: string): void {
    this.#obstacle = why
  }

  noteReleased(): void {
    this.#isReleased = true
  }

  noteRunning(replica: Partition): void {
    this.#isReleased = true
    this.#replica = replica
  }
}
