/** Chooses what a restore begins with if a snapshot in the backup is damaged: an earlier snapshot, or the first entry of the log. */
import { decodeProposal } from '../../apply/command.js'
import { ClustorError } from '../../base/errors.js'
import { decodeEntry } from '../../machine/entries/entries.js'
import { newestRulesVersion } from '../../machine/storage/rules.js'
import { entryKinds } from '../../raft/entry-range.js'
import { lastIndexOf, planRestore } from '../../snapshot/backup/catalogue.js'
import type { ArchivedSnapshot, RestorePlan } from '../../snapshot/backup/catalogue.js'
import type { History } from '../../snapshot/backup/histories.js'
import { isBackupDamage } from '../../snapshot/backup/partition-backup.js'
import { PayloadCursor } from '../../wal/frames.js'
import type { FrameBatch } from '../../wal/replica-log.js'

/** The objects of one history. */
export type BaseChoices = Pick<History, 'backup' | 'snapshots' | 'brokenSnapshots' | 'pieces'>

export interface IntactBase<Base> {
  /** It ends with the same entry as the plan that was given. */
  readonly plan: RestorePlan
  /** Null if the plan begins with the log. */
  readonly base: Base | null
  /** One sentence for each snapshot that was passed over. */
  readonly warnings: readonly string[]
}

interface Damage {
  readonly snapshot: ArchivedSnapshot
  readonly error: ClustorError
}

/** Reads the snapshot of a plan, or else the newest intact one from which the log reaches the same entry.
 *  @param read must check every byte of the snapshot.
 *  @throws the error of the newest damaged snapshot if nothing can replace it; what the archive says. */
export async function readIntactBase<Base>(
  choices: BaseChoices,
  first: RestorePlan,
  read: (snapshot: ArchivedSnapshot) => Promise<Base>,
): Promise<IntactBase<Base>> {
  const damages = listedDamages(choices, first)
  for (;;) {
    const plan = damages.length === 0 ? first : await planAround(choices, first.index, damages)
    const warnings = damages.map((damage) => describeFallback(choices, damage, plan))
    const { snapshot } = plan
    if (snapshot === null) return { plan, base: null, warnings }
    try {
      return { plan, base: await read(snapshot), warnings }
    } catch (error) {
      if (!isUnusable(error)) throw error
      damages.push({ snapshot, error })
    }
  }
}

/** The snapshots that the plan would begin with if they lacked no chunk, the newest first. */
const listedDamages = ({ brokenSnapshots }: BaseChoices, plan: RestorePlan): Damage[] =>
  brokenSnapshots
    .filter(({ index }) => index > (plan.snapshot?.index ?? 0) && index <= plan.index)
    .map((snapshot) => ({
      snapshot,
      error: new ClustorError('ERR_BACKUP_INCOMPLETE', snapshot.damage),
    }))
    .reverse()

/** A changed byte in a signature makes a snapshot look untrusted. With wrong keys, every other object fails too. */
const isUnusable = (error: unknown): error is ClustorError =>
  isBackupDamage(error) || (error instanceof ClustorError && error.code === 'ERR_SNAPSHOT_REFUSED')

async function planAround(
  choices: BaseChoices,
  index: number,
  damages: readonly Damage[],
): Promise<RestorePlan> {
  const snapshots = choices.snapshots.filter(({ key }) =>
    damages.every(({ snapshot }) => snapshot.key !== key),
  )
  const newest = damages.reduce((a, b) => (b.snapshot.index > a.snapshot.index ? b : a))
  try {
    const plan = planRestore({ snapshots, pieces: choices.pieces }, { index })
    await assertNoVerdict(choices, plan, newest.snapshot)
    return plan
  } catch (error) {
    if (!isUnusable(error)) throw error
    throw irreplaceable(choices, newest, error)
  }
}

/** A verdict keeps one replica's state. An earlier snapshot may hold another one, and a replay may give another one. */
async function assertNoVerdict(
  { backup }: BaseChoices,
  { snapshot, pieces }: RestorePlan,
  damaged: ArchivedSnapshot,
): Promise<void> {
  const isBetween = (index: number): boolean =>
    index > (snapshot?.index ?? 0) && index <= damaged.index
  for (const piece of pieces.filter(({ firstIndex }) => firstIndex <= damaged.index)) {
    const index = verdictIndexesOf(await backup.log(piece)).find(isBetween)
    if (index === undefined) continue
    const message = `entry ${index} is the verdict of a dispute between replicas whose databases differed, so an earlier snapshot may restore the version that the majority rejected. To accept that, move ${damaged.key} out of the backup`
    throw new ClustorError('ERR_BACKUP_INCOMPLETE', message)
  }
}

function verdictIndexesOf(frames: FrameBatch): number[] {
  const { firstIndex, runs } = frames.range
  const cursor = new PayloadCursor()
  const indexes: number[] = []
  let position = 0
  for (const { kind, count } of runs) {
    for (const end = position + count; position < end; position++) {
      if (kind === entryKinds.normal && choosesState(cursor.payload(frames, position)))
        indexes.push(firstIndex + position)
    }
  }
  return indexes
}

function choosesState(proposal: Uint8Array): boolean {
  try {
    const { payload } = decodeProposal(proposal)
    const entry = decodeEntry(payload, { storage: 'memory', rules: newestRulesVersion })
    return entry.kind === 'verdict' && !['agreement', 'undecided'].includes(entry.verdict.rule)
  } catch {
    // A backup does not say which kind of machine its entries are for.
    return false
  }
}

function describeFallback(
  { backup }: BaseChoices,
  { snapshot, error }: Damage,
  plan: RestorePlan,
): string {
  const used =
    plan.snapshot === null ? 'the log alone' : `the snapshot of entry ${plan.snapshot.index}`
  return `${backup.owner.partition}: the snapshot in ${snapshot.key} is damaged (${error.message}), so the same entries were restored from ${used}`
}

function irreplaceable(
  { backup, pieces }: BaseChoices,
  { snapshot, error }: Damage,
  obstacle: ClustorError,
): ClustorError {
  const { partition } = backup.owner
  const logEnd = lastIndexOf(pieces)
  const earlier =
    logEnd > 0 && logEnd < snapshot.index
      ? `. The log ends with entry ${logEnd}, which --partition ${partition} --index ${logEnd} restores`
      : ''
  const message = `cannot restore ${partition} from the snapshot in ${snapshot.key} (${error.message}), nor from earlier objects: ${obstacle.message}${earlier}`
  return new ClustorError(error.code, message, {
    cause: error,
    fields: { ...error.fields, partition, key: snapshot.key },
  })
}
