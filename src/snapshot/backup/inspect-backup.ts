import { ClustorError, messageOf } from '../../base/errors.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { keysOf, warnUnknown } from '../../options/check.js'
import { openArchive } from './archive.js'
import { chooseLine, earliestOf, highestIndexOf, lastIndexOf, planRestore } from './catalogue.js'
import { describeFork, earliestFork, findFork } from './forks.js'
import { describeGap, gapsOf, unrecordedGaps } from './gaps.js'
import type { IndexRange } from './gaps.js'
import { partitionsOf, readHistories } from './histories.js'
import type { History } from './histories.js'
import { controlName } from './partition-backup.js'
import type { BackupPlace, Fork } from './partition-backup.js'
import { countProgress } from '../progress.js'
import type { LongWork } from '../progress.js'
import type { SnapshotOwner } from '../stored-snapshot.js'

/** A partition is verified again if a concurrent prune has deleted objects that were listed. */
const attemptsMax = 3

/** What a backup has of one partition. */
export interface BackupContents {
  /** The name of the cluster that wrote the backup. */
  readonly cluster: string
  /** The name of the partition that was backed up. */
  readonly partition: string
  /** The number of stored snapshots in the partition's current history. */
  readonly snapshots: number
  /** The first entry that can be restored; 0 if there is none. */
  readonly firstIndex: number
  /** The last entry that can be restored. */
  readonly lastIndex: number
  /** When that was stored, milliseconds since 1970; null when only a snapshot is there. */
  readonly lastMs: number | null
  /** Entries between the two that are missing. A restore cannot stop at them, or between them and the next snapshot. */
  readonly gaps: readonly IndexRange[]
  /** Why it cannot be restored; null as far as was looked. */
  readonly damage: string | null
  /** Present if another copy of the cluster backs up to the same place. It says since when. */
  readonly conflict?: string
}

interface ListOptions extends Pick<LongWork, 'signal'> {
  /** Also report `_control`, which is no partition to restore. `verifyBackup` always reports a damaged one. */
  readonly includeControl?: boolean | undefined
}

const listKeys = keysOf<ListOptions>({ signal: 0, includeControl: 0 })

/** Lists what a place holds, from its names and manifests. @throws as `openArchive`; what the archive says. */
export async function listBackup(
  place: string,
  options: ListOptions = {},
): Promise<readonly BackupContents[]> {
  warnUnknown('listBackup', options, listKeys)
  const { signal } = options
  const archive = await openArchive(place)
  const owners = await partitionsOf(archive, signal)
  const found = owners.map(async (owner) =>
    contentsOf(owner, await readHistories({ archive, owner, keys: () => undefined, signal })),
  )
  return (await Promise.all(found)).filter((each) => isShown(each, options))
}

interface VerifyOptions extends LongWork, ListOptions {
  /** Required to verify an encrypted backup. */
  readonly keys?: KeyRing | undefined
}

const verifyKeys = keysOf<VerifyOptions>({ signal: 0, includeControl: 0, onProgress: 0, keys: 0 })

/** Reads and checks every byte, and reports every object that is missing between the first and the last entry of a history.
 *  @throws as `listBackup`. */
export async function verifyBackup(
  place: string,
  options: VerifyOptions = {},
): Promise<readonly BackupContents[]> {
  warnUnknown('verifyBackup', options, verifyKeys)
  const { keys, signal } = options
  const archive = await openArchive(place)
  const verdicts: BackupContents[] = []
  for (const owner of await partitionsOf(archive, signal)) {
    verdicts.push(await verifyPartition({ archive, owner, keys: () => keys, signal }, options))
  }
  return verdicts.filter(
    (each) => (each.damage ?? each.conflict) !== undefined || isShown(each, options),
  )
}

async function verifyPartition(
  place: BackupPlace,
  options: VerifyOptions,
): Promise<BackupContents> {
  let histories = await readHistories(place)
  for (let attempt = 1; ; attempt++) {
    const contents = contentsOf(place.owner, histories)
    const damage = missingIn(histories) ?? contents.damage ?? (await readAll(histories, options))
    const current = histories[chooseLine(histories, {})]
    if (damage === null && current !== undefined)
      return { ...contents, ...conflictOf(await findFork(current.backup, current.asStored)) }
    if (damage === null || attempt === attemptsMax) return { ...contents, damage }
    const before = histories.flatMap(({ keys }) => keys)
    histories = await readHistories(place)
    const now = new Set(histories.flatMap(({ keys }) => keys))
    if (before.every((key) => now.has(key))) return { ...contents, damage }
  }
}

const conflictOf = (fork: Fork | null): Pick<BackupContents, 'conflict'> =>
  fork === null ? {} : { conflict: `the backup ${describeFork(fork)}` }

const isShown = ({ partition }: BackupContents, options: ListOptions): boolean =>
  partition !== controlName || options.includeControl === true

function contentsOf(owner: SnapshotOwner, histories: readonly History[]): BackupContents {
  const chain = histories[chooseLine(histories, {})]?.asStored ?? {
    snapshots: [],
    pieces: [],
    forks: [],
  }
  const earliest = earliestOf(chain)
  const base = {
    ...owner,
    snapshots: chain.snapshots.length,
    firstIndex: earliest === Infinity ? 0 : earliest,
    lastIndex: highestIndexOf(chain),
    lastMs: chain.pieces.at(-1)?.storedMs ?? null,
    gaps: gapsOf(chain),
    ...conflictOf(earliestFork(chain.forks)),
  }
  try {
    planRestore(chain, {})
    return { ...base, damage: null }
  } catch (error) {
    return { ...base, damage: messageOf(error) }
  }
}

/** Names the first missing object; null if there is none. */
function missingIn(histories: readonly History[]): string | null {
  const current = histories[chooseLine(histories, {})]
  for (const history of histories) {
    const [broken] = history.brokenSnapshots
    if (broken !== undefined) return broken.damage
    // An interrupted prune leaves an abandoned history without its beginning.
    if (history !== current && earliestOf(history) === Infinity) continue
    const [gap] = unrecordedGaps(history)
    if (gap === undefined) continue
    return `${describeGap(gap)}${history === current ? '' : ' in an earlier history'}`
  }
  return null
}

/** @returns the first damage; null if there is none. */
async function readAll(
  histories: readonly History[],
  options: VerifyOptions,
): Promise<string | null> {
  try {
    for (const history of histories) await readLine(history, options)
    return null
  } catch (error) {
    // Neither an interruption nor an archive that does not answer says anything about what is in it.
    options.signal?.throwIfAborted()
    if (error instanceof ClustorError && error.code === 'ERR_BACKUP_UNAVAILABLE') throw error
    return messageOf(error)
  }
}

async function readLine(
  { backup, snapshots, pieces }: History,
  { onProgress }: VerifyOptions,
): Promise<void> {
  const { owner } = backup
  const total = lastIndexOf(pieces)
  for (const piece of pieces) {
    await backup.log(piece)
    onProgress?.({
      step: `verifying the log of ${owner.partition}`,
      unit: 'entries',
      done: piece.lastIndex,
      total,
    })
  }
  for (const archived of snapshots) {
    const snapshot = await backup.snapshot(archived)
    const step = `verifying snapshot ${snapshot.index} of ${owner.partition}`
    const count = countProgress({ step, unit: 'bytes', total: snapshot.bytes }, onProgress)
    await snapshot.verify(count).catch((cause: unknown) => {
      if (!(cause instanceof ClustorError) || cause.code !== 'ERR_SNAPSHOT_CORRUPT') throw cause
      throw new ClustorError(cause.code, `${archived.key}: ${cause.message}`, { cause })
    })
  }
}
