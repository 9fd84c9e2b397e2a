/** Applies a stopped replica's log to a copy of its pages. No machine runs, because the engine's own tables may be damaged too. */
import { decodeProposal, isPart } from '../../apply/command.js'
import { EntryWalker } from '../../apply/entry-walker.js'
import { asIndex } from '../../base/ids.js'
import { decodePart } from '../../database/page-log/entries.js'
import type { Part } from '../../database/page-log/entries.js'
import { loadAddon } from '../../native/addon.js'
import type { NativePageStore } from '../../native/pages.js'
import { entryKinds } from '../../raft/entry-range.js'
import { decodePosition, encodePosition } from '../../sqlite/page-log/position.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { openReplicaLog } from '../../wal/native-replica-log.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import { inspectSurvivor } from '../replicas/survivor.js'

/** The entries of a write that has all of its parts. */
interface Write {
  readonly base: number
  readonly firstIndex: number
  readonly lastIndex: number
}

const batchBytesMax = 1024 * 1024

/** @throws why some writes were not applied. The store then has the earlier ones. */
export async function applyLoggedPages(
  store: NativePageStore,
  directory: string,
  { keys, signal }: { readonly keys: KeyRing | undefined; readonly signal: AbortSignal },
): Promise<void> {
  const { pages } = loadAddon()
  const position = decodePosition(pages.status(store).position)
  if (position === null)
    throw new Error('the file does not say where its last checkpoint is in a log of pages')
  const identity = await inspectSurvivor(directory, { keys })
  const settings = { directory, identity, keys, unsafeFileSystem: true, startSmall: true }
  const log = await openReplicaLog({ ...settings, ledgerCodec: 'auto' })
  try {
    const target = pages.openLog(store)
    const writes = await completeWrites(log, position.index + 1)
    for (const { firstIndex, lastIndex } of effectiveWrites(writes, position.base)) {
      signal.throwIfAborted()
      for await (const [index, part] of partsOf(log, firstIndex, lastIndex)) {
        if (part.switchesTo !== undefined)
          throw new Error(
            `from entry ${index} on, the log holds SQL statements instead of pages, and a salvage does not run them; take those writes from another replica or a backup`,
          )
        if (!part.hasPages) continue
        pages.stage(target, part.piece, part.isFirst)
        const reached = { index, base: index, nowMs: part.nowMs }
        if (part.isLast) pages.publishStaged(target, encodePosition(reached, undefined))
      }
    }
  } finally {
    await log.close()
  }
}

async function completeWrites(log: ReplicaLog, from: number): Promise<Write[]> {
  const writes: Write[] = []
  let first: { readonly id: number; readonly index: number } | null = null
  for await (const [index, part] of partsOf(log, from, log.recovered.entries.lastIndex)) {
    if (part.isFirst) first = { id: part.id, index }
    if (part.isLast && first?.id === part.id)
      writes.push({ base: part.base, firstIndex: first.index, lastIndex: index })
  }
  return writes
}

/** A write takes effect only after its base, and may fail for other reasons too. The base of a later one shows which has. */
function* effectiveWrites(writes: readonly Write[], firstBase: number): Generator<Write> {
  const bases = new Set(writes.map((write) => write.base))
  const newestBase = writes.reduce((newest, write) => Math.max(newest, write.base), firstBase)
  let base = firstBase
  for (const write of writes) {
    if (write.base !== base || (base < newestBase && !bases.has(write.lastIndex))) continue
    base = write.lastIndex
    yield write
  }
  if (base < newestBase) throw new Error(`the log does not continue after entry ${base}`)
}

async function* partsOf(
  log: ReplicaLog,
  firstIndex: number,
  lastIndex: number,
): AsyncGenerator<readonly [index: number, part: Part]> {
  for (let next = firstIndex; next <= lastIndex;) {
    const batch = await log.read(asIndex(next), asIndex(lastIndex), batchBytesMax)
    const walker = new EntryWalker(batch)
    for (const { kind, count } of batch.range.runs) {
      for (const end = next + count; next < end; next++) {
        const isPages = kind === entryKinds.normal && isPart(walker.payload())
        const part = isPages ? decodePart(decodeProposal(walker.payload()).payload) : null
        if (part !== null) yield [next, part]
        walker.next()
      }
    }
  }
}
