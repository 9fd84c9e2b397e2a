import { CratonError } from '../../core/errors.js'
import type { Migration } from '../../sql/messages.js'

/** Azure keys are stored with their version, and `rewrap` replaces wrapped keys. */
export const keyVersionsGate = 'craton-key-versions'
/** Records with a second sealed part, which outlives an erasure. */
export const retentionGate = 'craton-retention'
/** Parkings in `$schema`, migrations whose sequences follow positions, and erasures that list the stopped rules. */
export const projectionsGate = 'craton-projections'
/** A journal of appends and cursor moves in the state, and entries that record the erasures which a recovery has lost. */
export const recoveryGate = 'craton-recovery'
/** Migrations, parkings and erasures whose backfill follows foreign keys. */
export const constraintsGate = 'craton-constraints'
/** Commands with a tag of each event's type. */
export const typeTagsGate = 'craton-type-tags'
/** A continuous backup that consists of increments, which earlier releases cannot restore. */
export const incrementalBackupsGate = 'craton-incremental-backups'
/** Entries that erase a whole tenant. */
export const tenantErasureGate = 'craton-tenant-erasure'

/** The feature gates of craton: names of entry formats that are written only once every node can read them. */
export const cratonGates: readonly string[] = [
  keyVersionsGate,
  retentionGate,
  projectionsGate,
  recoveryGate,
  constraintsGate,
  typeTagsGate,
  tenantErasureGate,
  incrementalBackupsGate,
]

/** What a migration, a parking or an erasure records about the links that its backfill follows. */
export const linksOf = (replica: { usesGate(gate: string): boolean }): Pick<Migration, 'links'> =>
  replica.usesGate(constraintsGate) ? { links: 'constraints' } : {}

/** A gate is also closed for a moment after a start, so clients try again. @throws unavailable. */
export function requireGate(
  replica: { usesGate(gate: string): boolean },
  gate: string,
  what: string,
): void {
  if (replica.usesGate(gate)) return
  const message = `${what} needs the feature gate ${gate}; upgrade every node, and finalize the upgrade`
  throw new CratonError('unavailable', message, { outcome: 'not-applied', gate })
}
