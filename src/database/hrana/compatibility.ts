import { SqlFailure } from '../sessions/remote-database.js'
import type { RemoteDatabase } from '../sessions/remote-database.js'
import type { StepOutcomes } from '../statements/steps.js'

/** Tracks whether a database has the behavior of 0.4.0 (the option `sqlCompatibility`). The reply to any query says so. */
export class Compatibility {
  /** Null until the first reply. */
  isLegacy: boolean | null = null
  readonly #database: RemoteDatabase

  constructor(database: RemoteDatabase) {
    this.#database = database
  }

  readonly note = ({ isLegacy }: StepOutcomes): void => {
    this.isLegacy = isLegacy === true
  }

  /** Sends an empty query, unless the answer is known. It stays unknown if the database is unavailable. */
  async learn(): Promise<void> {
    if (this.isLegacy !== null) return
    try {
      this.note(await this.#database.query({ steps: [], mode: 'autocommit' }))
    } catch (error) {
      if (!(error instanceof SqlFailure)) throw error
    }
  }
}
