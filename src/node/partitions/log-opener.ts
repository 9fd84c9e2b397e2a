/** Opens the log of a replica, and refuses one that must not take part in its partition
 *  (docs/explanation/replica-loss.md, "A missing or stale log"). */
import { ClustorError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { PeerRegister } from '../members/peer-register.js'
import type { PartitionIdentity } from './create-replica.js'
import type { PartitionHostPorts } from './host-ports.js'
import type { KnownLogs } from './known-logs.js'
import type { PartitionDisk } from './partition-disk.js'
import { isInternal, partitionSettings } from './partition-settings.js'
import { isMissingLog, openStorage, storageSettings } from './partition-storage.js'
import type { PartitionStorage } from './partition-storage.js'

/** What the opener needs from its node. */
export interface LogOpenerPorts extends Pick<
  PartitionHostPorts,
  'config' | 'members' | 'assertNewest' | 'isAnchored' | 'isAbsentEverywhere'
> {
  readonly logs: KnownLogs
  readonly disk: PartitionDisk
  readonly keys: () => KeyRing | undefined
}

/** What is known of a log before it is opened. */
export interface LogToOpen {
  readonly directory: string
  /** It has taken the place of a lost one, at whatever time. */
  readonly isReplaced: boolean
  /** See OpenPartitionOptions. */
  readonly hasChanged: boolean
  readonly onRefused: (error: ClustorError) => void
  readonly signal: AbortSignal
}

export class LogOpener {
  readonly #ports: LogOpenerPorts

  constructor(ports: LogOpenerPorts) {
    this.#ports = ports
  }

  /** @throws ERR_REPLICA_REPLACED for a missing log; ERR_EPOCH_MISMATCH, ERR_LOG_ROLLED_BACK for a stale one; as openStorage. */
  async open(
    identity: PartitionIdentity,
    toOpen: LogToOpen,
  ): Promise<PartitionStorage & { readonly register: PeerRegister }> {
    const { members, logs, assertNewest } = this.#ports
    const { name: partition, created, founders } = identity
    const { directory, isReplaced, onRefused } = toOpen
    const storage = await this.#openUnlessLost(identity, toOpen)
    const { log } = storage
    try {
      const { incarnation, entries } = log.recovered
      const { epochMin = 0, isReleased = false } = logs.get(partition, created) ?? {}
      // Who lost its log has to be let in by the others, whatever it was before.
      const isFounder = !isReplaced && founders.includes(members.self)
      const epochOfRelease = isReleased && entries.lastIndex === 0 ? epochMin : undefined
      const register = await PeerRegister.open({
        partition,
        replica: members.self,
        directory,
        log,
        isFounder,
        epochOfRelease,
        onRefused,
      })
      const { epoch } = register
      if (epoch < epochMin) throw abandoned(partition, epochMin)
      assertNewest({ partition, incarnation, epoch, entries })
      // A full disk must not keep an existing log closed: only a running replica can compact it.
      await logs.noteOpened(partition, created, epoch).catch((error: unknown) => {
        if (entries.lastIndex === 0) throw error
      })
      return { ...storage, register }
    } catch (error) {
      await log.close()
      throw error
    }
  }

  async #openUnlessLost(identity: PartitionIdentity, toOpen: LogToOpen): Promise<PartitionStorage> {
    const { name, created } = identity
    try {
      return await this.#openStorage(identity, {
        ...toOpen,
        mustExist: this.#hasHadLog(identity, toOpen),
      })
    } catch (error) {
      if (this.#isMisread(identity, error)) throw corrupt(error)
      // A program that opens a partition itself deletes it by removing its directory on every node.
      const mayBeDeleted = isMissingLog(error) && created === 0 && !isInternal(name)
      if (!mayBeDeleted || !(await this.#ports.isAbsentEverywhere(name, toOpen.signal))) throw error
      await this.#ports.logs.noteReleased(name, created, 0)
      return await this.#openStorage(identity, { ...toOpen, mustExist: false })
    }
  }

  /** `node.json` has a checksum. It says that this node has opened the log before, and that this version knows all open gates.
   *  So a file that names another owner or a newer format is damaged. */
  #isMisread({ name, created }: PartitionIdentity, error: unknown): error is ClustorError {
    const { logs, members } = this.#ports
    const isOwn = members.hasControl && logs.get(name, created) !== undefined
    return isOwn && error instanceof ClustorError && misreadings.includes(error.code)
  }

  /** `node.json` knows, unless it is an old copy or from an older version: then `_control` or the peers' anchors may. */
  #hasHadLog({ name, created, founders }: PartitionIdentity, { hasChanged }: LogToOpen): boolean {
    const { logs, members, isAnchored } = this.#ports
    const record = logs.get(name, created)
    if (record !== undefined) return record.isReleased !== true
    return (
      (hasChanged && founders.includes(members.self)) || (created > 0 && isAnchored(name, created))
    )
  }

  #openStorage(
    { name, created }: PartitionIdentity,
    { directory, mustExist }: { readonly directory: string; readonly mustExist: boolean },
  ): Promise<PartitionStorage> {
    const { config, members, disk, keys } = this.#ports
    return openStorage({
      ...storageSettings({ ...config, options: partitionSettings(config.options, name, created) }),
      spendReserve: () => disk.spendReserve(),
      currentKeys: keys,
      directory,
      mustExist,
      identity: { cluster: config.cluster, partition: name, replica: members.self },
    })
  }
}

const misreadings: readonly ErrorCode[] = ['ERR_IDENTITY_MISMATCH', 'ERR_FORMAT_NEWER']

const corrupt = (cause: ClustorError): ClustorError =>
  new ClustorError('ERR_LOG_CORRUPT', `a file contradicts node.json: ${cause.message}`, {
    cause,
    fields: cause.fields,
  })

const abandoned = (partition: string, epochNow: number): ClustorError =>
  new ClustorError(
    'ERR_EPOCH_MISMATCH',
    `partition ${partition} was rolled back or recovered by force, and the log on this node is from before that`,
    { fields: { partition, epochNow } },
  )
