import type { Preview } from '../../sql/messages.js'
import type { Database } from './database.js'

/** `live` answers queries; `next` is built beside it, and `preview` for a dry run of an erasure. */
export type Slot = 'live' | 'next' | 'preview'

/** Where the databases of one tenant are kept. Every method may throw `unavailable`. */
export interface TableStore {
  /** Opens a database, which then follows the log. A missing one is created with this mark. */
  open(slot: Slot, mark: string, preview?: Preview): Promise<Database>
  /** The mark that a database was created with; null when it is missing or unusable. */
  readMark(slot: Slot): Promise<string | null>
  /** Creates `next` with this mark, as a copy of `live`, which must be closed. */
  copy(mark: string): Promise<void>
  /** Deletes `live` and puts `next` in its place. `live` must be closed; `next` may stay open. */
  swap(): Promise<void>
  /** Deletes a closed database, if it exists. */
  drop(slot: Slot): Promise<void>
}
