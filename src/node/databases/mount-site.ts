/** The files at the path of one mount, and what they show about its data. */
import { dirname } from 'node:path'

import type { MountSettings } from '../../config/mounts.js'
import {
  describeRecord,
  newClusterRefusal,
  readMountRecord,
  recordRemedy,
  writeMountRecord,
} from '../../database/mount/mount-record.js'
import type { MountRecord } from '../../database/mount/mount-record.js'
import {
  inspectPlaceholder,
  removePlaceholder,
  restorePlaceholder,
} from '../../database/mount/placeholder.js'
import type { PlaceholderChange } from '../../database/mount/placeholder.js'
import type { MountNoteFacts } from '../../telemetry/facts.js'
import { mountReasons } from '../../telemetry/mount-reasons.js'
import type { MountNoteCode } from '../../telemetry/mount-reasons.js'
import { deviceOf } from '../common/volumes.js'

export interface MountNote extends MountNoteFacts {
  readonly code: MountNoteCode
}

/** What the record of a mount says about this node. */
export interface MountOwner extends Omit<MountRecord, 'partition' | 'clusterId'> {
  /** Null in a cluster of an early release that has not been finalized. */
  readonly clusterId: string | null
  /** Whether this start has founded the cluster from a backup, which replaces the recorded one on purpose. */
  readonly isRestored: boolean
}

interface SiteParts {
  readonly partition: string
  readonly path: string
  readonly settings: MountSettings
  /** Null if the replica cannot tell now. */
  readonly isEmpty: () => boolean | null
  /** Called at each inspection, about once a second. */
  readonly onInspect?: () => void
}

const unusedMs = 30_000

export class MountSite {
  readonly partition: string
  readonly path: string
  readonly settings: MountSettings
  /** Since when the application could have used the mount; null while it cannot yet. */
  offeredMs: number | null = performance.now()
  isUsed = false
  /** Whether its application runs with `standby`. */
  hasStandby = false
  /** Each finds a note for `why` that is not logged, because its figures keep changing. */
  readonly passingNotes = new Set<() => MountNote | null>()
  readonly #isEmpty: SiteParts['isEmpty']
  readonly #onInspect: SiteParts['onInspect']
  #recordNote: MountNote | null = null
  #change: PlaceholderChange | null = null
  /** Whether the option `missingWhenEmpty` has removed the placeholder. */
  #isHidden = false

  constructor({ partition, path, settings, isEmpty, onInspect }: SiteParts) {
    this.partition = partition
    this.path = path
    this.settings = settings
    this.#isEmpty = isEmpty
    this.#onInspect = onInspect
  }

  /** Compares the record with this node. One that names other data stays, so that every start reports it.
   *  @throws ERR_IDENTITY_MISMATCH by the option `refuseNewCluster`. */
  async open({ isRestored, clusterId, ...owner }: MountOwner): Promise<void> {
    const { path, partition, settings } = this
    const found = isRestored ? null : readMountRecord(path)
    const isOtherCluster = found !== null && clusterId !== null && found.clusterId !== clusterId
    if (isOtherCluster && settings.refuseNewCluster)
      throw newClusterRefusal(path, found, owner.dataDir)
    if (found !== null && (isOtherCluster || found.partition !== partition)) {
      this.#recordNote = this.#elsewhereNote(found, owner, { isOtherCluster })
    } else if (clusterId !== null) {
      if (found === null) this.#recordNote = this.#volumeNote(owner)
      if (found?.dataDir !== owner.dataDir || found.node !== owner.node)
        await writeMountRecord(path, { ...owner, clusterId, partition })
    }
    if (settings.missingWhenEmpty && this.#isEmpty() === true)
      this.#isHidden = removePlaceholder(path)
  }

  /** Call it when the database has been written to. */
  reveal(): void {
    if (this.#isHidden && restorePlaceholder(this.path)) this.#isHidden = false
  }

  /** Another node may have written. */
  revealUnlessEmpty(): void {
    if (this.#isHidden && this.#isEmpty() === false) this.reveal()
  }

  async inspect(): Promise<void> {
    this.#onInspect?.()
    this.revealUnlessEmpty()
    const mayBeMissing = this.#isHidden
    const state = await inspectPlaceholder(this.path)
    this.#change = state === 'intact' || (state === 'deleted' && mayBeMissing) ? null : state
  }

  notes(node: string): MountNote[] {
    const { path, partition: subject } = this
    const notes = this.#recordNote === null ? [] : [this.#recordNote]
    if (this.#change === 'database') {
      notes.push(this.#databaseNote(node))
    } else if (this.#change !== null) {
      const sentence = `${path} on ${node} was ${this.#change}, but it is only a placeholder: the database ${subject} is unchanged`
      notes.push({ code: 'mount-placeholder-changed', subject, sentence })
    }
    if (!this.isUsed && performance.now() - (this.offeredMs ?? Infinity) > unusedMs) {
      const sentence = `No connection on ${node} has used ${path}, the mount of ${subject}`
      notes.push({ code: 'mount-unused', subject, sentence })
    }
    return notes
  }

  /** Without `otherDrivers` it stays a note, because scripts rely on a changed placeholder leaving the exit code of `why` at 0. */
  #databaseNote(node: string): MountNote {
    const { path, partition: subject, settings } = this
    const sentence = `${path} on ${node} is a local database in the place of the mount of ${subject}. Its data is not replicated or backed up, and no other node has it`
    if (settings.otherDrivers) return { code: 'mount-not-replicated', subject, sentence }
    const help = `${mountReasons['mount-not-replicated'].help} For \`sqlite3\` or \`libsql\`, give the mount \`otherDrivers = true\`.`
    return { code: 'mount-placeholder-changed', subject, sentence, help }
  }

  #elsewhereNote(
    found: MountRecord,
    { node, dataDir }: Pick<MountOwner, 'node' | 'dataDir'>,
    { isOtherCluster }: { readonly isOtherCluster: boolean },
  ): MountNote {
    const { path, partition } = this
    const now = isOtherCluster ? `another cluster in ${dataDir}` : `the database ${partition}`
    const remedy = isOtherCluster
      ? 'set `dataDir` to where that data is now, or restore a backup'
      : `name the mount ${found.partition} again`
    return {
      code: 'mount-data-elsewhere',
      subject: partition,
      sentence: `The application on ${node} does not see its earlier data: ${path} belonged to ${describeRecord(found)}, and now shows ${now}`,
      help: `Stop the application, and ${remedy}. \`clustor sql export\` saves what it has written since. ${recordRemedy(path)}`,
    }
  }

  #volumeNote({ node, dataDir }: Pick<MountOwner, 'node' | 'dataDir'>): MountNote | null {
    if (deviceOf(dirname(this.path)) === deviceOf(dataDir)) return null
    const sentence = `${this.path} on ${node} is only a placeholder, and its data is on another volume, in ${dataDir}`
    return { code: 'mount-other-volume', subject: this.partition, sentence }
  }
}
