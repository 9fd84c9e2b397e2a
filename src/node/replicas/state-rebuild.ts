/** A sole voter has no peer to copy a damaged state from, but its own snapshots and log may still hold every write. */
import { existsSync } from 'node:fs'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { decodeReplicaState } from '../../replica/snapshots/replica-state.js'
import type { StoredSnapshot } from '../../snapshot/stored-snapshot.js'
import { directoryBytes } from '../common/directory-bytes.js'
import type { Volume } from '../common/volume.js'
import { moveStateAside, putStateBack } from './copies.js'
import type { PartitionStorage } from './partition-storage.js'
import { mayPass } from './stop-causes.js'

export interface RebuildPorts {
  readonly dataDir: string
  /** Of `dataDir`. */
  readonly volume: Volume
  readonly partition: string
  readonly hasPeers: () => boolean
  readonly onProblem: (error: ClustorError) => void
}

/** Each rebuild sets a copy aside, so a disk that keeps damaging the state must not cause one after another. */
const intervalMs = 60 * 60_000
const recheckMs = 10_000
/** The new file, and the journal or the temporary pages of its checkpoints. */
const roomFactor = 3

/** Where a replay of the log can begin: at the first entry, or after a snapshot that holds the state. Null if there is a gap. */
export async function findReplayStart({
  log,
  snapshots,
}: PartitionStorage): Promise<StoredSnapshot | 'first-entry' | null> {
  const { firstIndex } = log.status()
  if (firstIndex <= 1) return 'first-entry'
  const newestIndex = snapshots.newest?.index ?? 0
  const copy = (await snapshots.list()).find(
    ({ hasMachineState, index }) =>
      hasMachineState && index <= newestIndex && index + 1 >= firstIndex,
  )
  return copy ?? null
}

export const hasOneVoter = async (snapshot: StoredSnapshot): Promise<boolean> =>
  decodeReplicaState(await snapshot.replicaState()).configuration.incoming.length === 1

/** Whether a machine could not be opened because of its own file. Another program's file is somebody's intention, and no damage. */
export const isStateDamage = (error: unknown): error is ClustorError =>
  error instanceof ClustorError &&
  error.code === 'ERR_SNAPSHOT_CORRUPT' &&
  error.fields['isForeign'] !== true &&
  path.basename(String(error.fields['path'])) === 'state.db'

export class StateRebuild {
  readonly #ports: RebuildPorts
  #knownDamage: string | null = null
  #lastMs = -Infinity
  #checkedMs = -Infinity
  #wasPossible = false

  constructor(ports: RebuildPorts) {
    this.#ports = ports
  }

  /** Keeps what was found in a running replica for its next start, because opening a plain file does not show damage. */
  noteDamage(damage: string): void {
    this.#knownDamage = damage
  }

  takeKnownDamage(): string | null {
    const damage = this.#knownDamage
    this.#knownDamage = null
    return damage
  }

  /** The result of a recent `isPossible`. Begins the next one when that is due. */
  seemsPossible(storage: PartitionStorage): boolean {
    if (performance.now() - this.#checkedMs < recheckMs) return this.#wasPossible
    this.#checkedMs = performance.now()
    this.#wasPossible = false
    this.#check(storage).then(
      (isPossible) => (this.#wasPossible = isPossible),
      () => (this.#wasPossible = false),
    )
    return false
  }

  /** False also if the files that would tell cannot be read. */
  isPossible(storage: PartitionStorage): Promise<boolean> {
    return this.#check(storage).catch(() => false)
  }

  async #check(storage: PartitionStorage): Promise<boolean> {
    const { dataDir, volume, partition, hasPeers } = this.#ports
    const { newest } = storage.snapshots
    if (performance.now() - this.#lastMs < intervalMs) return false
    if (newest === null ? hasPeers() : !(await hasOneVoter(newest))) return false
    if ((await findReplayStart(storage)) === null) return false
    const directory = path.join(dataDir, partition, 'machine')
    if (!existsSync(directory)) return false
    return (await volume.measureFreeBytes()) >= roomFactor * (await directoryBytes(directory))
  }

  /** Sets the files of the closed machine aside, and puts them back if `replay` cannot make new ones up to the given entry. */
  async run(
    damage: string,
    { log }: PartitionStorage,
    replay: (index: LogIndex) => Promise<void>,
  ): Promise<void> {
    const { dataDir, partition, hasPeers } = this.#ports
    const { hardState, entries } = log.recovered
    this.#lastMs = performance.now()
    this.#wasPossible = false
    const aside = await moveStateAside(dataDir, partition)
    try {
      // With peers, the end of the log may have made one of them a voter.
      await replay(hasPeers() ? hardState.commitIndex : entries.lastIndex)
      this.#report(
        `is rebuilt from its own log, with every write, because ${damage}. The damaged files are in ${aside}`,
      )
    } catch (error) {
      // Another attempt would stop the partition again, for the same result.
      if (!(error instanceof ClustorError && mayPass(error))) this.#lastMs = Infinity
      await putStateBack(dataDir, partition, aside)
      this.#report(`could not be rebuilt from its own log (${messageOf(error)}), and ${damage}`)
    }
  }

  #report(text: string): void {
    const { partition, onProblem } = this.#ports
    const message = `the state of partition ${partition} ${text}`
    onProblem(new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { fields: { partition } }))
  }
}
