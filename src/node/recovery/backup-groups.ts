/** Finds the group of a database's entries (src/apply/groups.ts) within which a restore would end. */
import { groupEntriesOf } from '../../apply/groups.js'
import type { GroupEntry } from '../../apply/groups.js'
import type { LogPiece } from '../../snapshot/backup/catalogue.js'
import type { PartitionBackup } from '../../snapshot/backup/partition-backup.js'

export interface CutGroup {
  readonly firstIndex: number
  /** Ascending. A switch of the log has none. */
  readonly callIndexes: readonly number[]
  /** Of its last part; null if it was abandoned, or the backup ends before that. */
  readonly lastIndex: number | null
}

/** Walks through the log of a backup, and holds one object at a time. */
export class BackupGroups {
  readonly #backup: PartitionBackup
  readonly #pieces: readonly LogPiece[]
  #entries: readonly GroupEntry[] = []

  constructor(backup: PartitionBackup, pieces: readonly LogPiece[]) {
    this.#backup = backup
    this.#pieces = pieces
  }

  /** @returns null if no group goes on after this entry. */
  async cutAt(index: number): Promise<CutGroup | null> {
    const term = (await this.#entryAt(index))?.term
    const isWithin = (entry: GroupEntry | undefined): entry is GroupEntry =>
      entry !== undefined &&
      entry.term === term &&
      entry.role !== 'other' &&
      entry.role !== 'last-part'
    const callIndexes: number[] = []
    let firstIndex: number | null = null
    for (
      let entry = await this.#entryAt(index);
      isWithin(entry);
      entry = await this.#entryAt(entry.index - 1)
    ) {
      if (entry.role !== 'membership') firstIndex = entry.index
      if (entry.role === 'call') callIndexes.unshift(entry.index)
    }
    if (firstIndex === null) return null
    for (let at = index + 1; ; at++) {
      const entry = await this.#entryAt(at)
      const isEnd = entry?.role === 'last-part' && entry.term === term
      if (!isWithin(entry)) return { firstIndex, callIndexes, lastIndex: isEnd ? at : null }
      if (entry.role === 'call') callIndexes.push(at)
    }
  }

  /** The last call of a complete group after `start`, and before `end`; null if there is none. */
  async lastCallBetween(start: number, end: number): Promise<number | null> {
    let completeTerm: number | null = null
    for (let at = end - 1; at > start; at--) {
      const entry = await this.#entryAt(at)
      if (entry?.role === 'last-part') completeTerm = entry.term
      if (entry?.role === 'call' && entry.term === completeTerm) return at
    }
    return null
  }

  async #entryAt(index: number): Promise<GroupEntry | undefined> {
    const held = (): GroupEntry | undefined => this.#entries[index - (this.#entries[0]?.index ?? 0)]
    if (held() !== undefined) return held()
    const piece = this.#pieces.find(
      ({ firstIndex, lastIndex }) => firstIndex <= index && index <= lastIndex,
    )
    if (piece !== undefined) this.#entries = groupEntriesOf(await this.#backup.log(piece))
    return held()
  }
}
