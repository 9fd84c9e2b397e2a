import { asIndex, asTerm } from '../../base/ids.js'
import type { LogIndex, Term } from '../../base/ids.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import { asClustorError } from '../stop-errors.js'

/** One snapshot on disk. */
export interface SnapshotSummary {
  /** The manifest's UUID; empty in a verdict on a damaged manifest. */
  readonly id: string
  /** The last entry that the snapshot covers. */
  readonly index: LogIndex
  /** The term of the entry at `index`. */
  readonly term: Term
  /** Milliseconds since 1970. */
  readonly takenMs: number
  /** The total size of the chunks, before encryption. */
  readonly bytes: number
  /** The number of data files, excluding the manifest. */
  readonly chunkCount: number
  /** Whether the manifest has a signature; a node without keys writes none. */
  readonly signed: boolean
  /** Whether the chunks are encrypted, so that reading them requires keys. */
  readonly encrypted: boolean
}

/** The same, read from the first byte to the last. Of one whose manifest is damaged only index and term are known. */
export interface SnapshotVerdict extends SnapshotSummary {
  /** Why it is not whole; null when it is. */
  readonly damage: string | null
}

export const summaryOf = ({
  manifest,
  index,
  term,
  takenMs,
  bytes,
}: StoredSnapshot): SnapshotSummary => ({
  id: manifest.manifest_id,
  index,
  term,
  takenMs,
  bytes,
  chunkCount: manifest.chunks.length,
  signed: manifest.signature !== null,
  encrypted: manifest.encryption.dek_epoch > 0,
})

/** Reads all snapshots, the newest first, and tells the store of damage. @param onRead hears of each chunk's bytes. */
export async function verifySnapshots(
  store: SnapshotStore,
  onRead: (bytes: number) => void,
): Promise<readonly SnapshotVerdict[]> {
  const onDisk = await store.names()
  // The one that counts is judged even when its directory is gone.
  const names = [...new Set(onDisk.concat(store.newest?.name ?? []))].sort().reverse()
  const pins = names.map((name) => store.pin({ name }))
  const verdicts: SnapshotVerdict[] = []
  for (const name of names) verdicts.push(await judge(store, name, onRead))
  for (const release of pins) release()
  return verdicts
}

async function judge(
  store: SnapshotStore,
  name: string,
  onRead: (bytes: number) => void,
): Promise<SnapshotVerdict> {
  let summary = summaryOfName(name)
  try {
    const snapshot = await store.find(name)
    summary = summaryOf(snapshot)
    await snapshot.verify(onRead)
    return { ...summary, damage: null }
  } catch (error) {
    store.noteDamage({ name })
    return { ...summary, damage: asClustorError(error).message }
  }
}

function summaryOfName(name: string): SnapshotSummary {
  const [index = 0, term = 0] = name.split('-').map(Number)
  const unknown = { id: '', takenMs: 0, bytes: 0, chunkCount: 0, signed: false, encrypted: false }
  return { ...unknown, index: asIndex(index), term: asTerm(term) }
}
