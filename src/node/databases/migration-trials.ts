import { ClustorError } from '../../base/errors.js'
import type { Database } from '../../database/runtime/database.js'
import type { MigrationTask } from '../../database/migrations/migration.js'
import type { Replica } from '../../replica/replica.js'

interface Trial {
  readonly key: string
  readonly outcome: Promise<void>
  wantedUntilMs: number
}

/** A node without a replica repeats its request after each timeout, for as long as it runs. */
const requestMemoryMs = 60_000

/** Tries each migration on one replica before it enters the log, from where every replica would have to run it to its end. */
export class MigrationTrials {
  readonly #replica: Replica
  readonly #database: Database
  readonly #timeoutMs: number
  /** The trial that is running, or the last one that has succeeded. */
  #last: Trial | null = null

  constructor(replica: Replica, database: Database, timeoutMs: number) {
    this.#replica = replica
    this.#database = database
    this.#timeoutMs = timeoutMs
  }

  /** @throws as `LongWork.tryMigration`. */
  forOwnCode(task: MigrationTask): Promise<void> {
    return this.#join(task, Infinity)
  }

  /** The trial ends when that node stops asking. @throws as `LongWork.tryMigration`. */
  forOtherNode(task: MigrationTask): Promise<void> {
    return this.#join(task, performance.now() + requestMemoryMs)
  }

  #join(task: MigrationTask, wantedUntilMs: number): Promise<void> {
    const key = JSON.stringify([task.name, task.checksum, task.appliedCount])
    if (this.#last?.key === key) {
      this.#last.wantedUntilMs = Math.max(this.#last.wantedUntilMs, wantedUntilMs)
      return this.#last.outcome
    }
    const assertWanted = (): void => {
      if (performance.now() < trial.wantedUntilMs) return
      throw new ClustorError(
        'ERR_UNAVAILABLE',
        `no node asks for the migration ${task.name} any more`,
      )
    }
    const outcome = this.#replica
      .betweenBatches(() =>
        this.#database.longWork.tryMigration(task, { timeoutMs: this.#timeoutMs, assertWanted }),
      )
      .catch((error: unknown) => {
        if (this.#last === trial) this.#last = null
        throw error
      })
    const trial: Trial = { key, outcome, wantedUntilMs }
    this.#last = trial
    return outcome
  }
}
