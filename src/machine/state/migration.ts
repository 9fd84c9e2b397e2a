/** Runs the `initial` or `migrate` functions that lead from one version of a machine to another. */
import type { CommittedEntry } from '../../apply/state-machine.js'
import { Fingerprint } from '../codec/fingerprint.js'
import type { ActivationChange } from '../entries/entries.js'
import { isDatabase } from '../metadata/machine-code.js'
import type { MachineCode } from '../metadata/machine-code.js'
import { newDatabaseHeader } from '../metadata/machine-metadata.js'
import type { MachineMetadata, MetadataContents } from '../metadata/machine-metadata.js'
import { rulesOf } from '../storage/rules.js'
import type { DiskStore } from '../storage/storage.js'
import { EntryContext } from './command-context.js'
import { checkedState, copyOfState } from './new-state.js'

export interface Migration extends ActivationChange {
  readonly code: MachineCode
  readonly entry: CommittedEntry
  readonly nowMs: number
}

/** @param disk null unless the new version is on disk. Its transaction is left open.
 *  @returns the new state in memory; null for one on disk. */
export function runMigration(
  migration: Migration,
  state: unknown,
  disk: DiskStore | null,
): unknown {
  if (disk !== null && rulesOf(migration.to).isolatesMigrations) {
    disk.beginMigration(() => runSteps(migration, state, disk))
    return null
  }
  disk?.begin()
  return runSteps(migration, state, disk)
}

export function metadataAfter(
  { from, to }: Migration,
  metadata: MachineMetadata,
): MetadataContents {
  const contents = { ...metadata.contents, activation: to }
  if (isDatabase(to)) return { ...contents, database: newDatabaseHeader(from.version > 0) }
  // A snapshot without a storage has no count of results, so that count may differ between replicas. Older logs depend on it.
  return rulesOf(to).restartsResultCount
    ? contents
    : { ...contents, results: metadata.results.newest }
}

function runSteps(
  { code, from, to, entry, nowMs }: Migration,
  before: unknown,
  disk: DiskStore | null,
): unknown {
  const scope = {
    context: new EntryContext(entry, nowMs, null),
    fingerprint: new Fingerprint(),
    rules: rulesOf(to),
  }
  const isNew = from.version === 0
  const steps = code.versions.filter(({ version }) =>
    isNew ? version === to.version : version > from.version && version <= to.version,
  )
  let isOnDisk = from.storage === 'sqlite'
  // `migrate` may change its argument before it throws.
  let state =
    isNew || isOnDisk || !scope.rules.isolatesMigrations
      ? before
      : copyOfState(before, 'the previous version')
  for (const next of steps) {
    if (disk !== null && next.storage === 'sqlite') {
      if (!isOnDisk) disk.write((database) => next.initial(database), scope)
      if (!isNew)
        disk.write((database) => next.migrate(isOnDisk ? database : state, database), scope)
      isOnDisk = true
    } else if (isNew) {
      state = copyOfState(next.initial(), 'initial')
    } else {
      const check = next.storage === undefined ? checkedState : copyOfState
      state = check(next.migrate(state), `migrate of version ${next.version}`)
    }
  }
  return isOnDisk ? null : state
}
