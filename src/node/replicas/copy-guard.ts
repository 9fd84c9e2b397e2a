/** The one rule in front of every deletion of a partition's files (docs/explanation/replica-loss.md, "When a copy is deleted"). */
import { ClustorError, messageOf } from '../../base/errors.js'
import { fateOf } from '../../control-plane/control-epochs.js'
import type { ControlState } from '../../control-plane/control-state.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { areOtherClusters } from '../members/cluster-id.js'
import { firstEpoch } from '../members/log-epoch.js'
import { peersFileOf, readPeersFile } from '../members/peers-file.js'
import { isInternal } from '../common/partition-settings.js'
import type { UnusedCopy } from './copy-origin.js'
import { inspectSurvivor } from './survivor.js'

/** What the guard needs from its node. */
export interface CopyGuardPorts {
  readonly clusterId: () => string | null
  /** Null without a current copy of `_control`. */
  readonly state: () => ControlState | null
  /** Asks the partition's leader, which answers once a majority has confirmed it. */
  readonly confirm: (partition: string) => Promise<ControlMap>
  readonly keys: () => KeyRing | undefined
}

/** Says whether a copy may be deleted: only if the operator deleted its partition or abandoned its history, or a majority holds all of it. */
export class CopyGuard {
  readonly #ports: CopyGuardPorts
  /** By directory. Reading a log takes long, and one that is not used does not change. */
  readonly #positions = new Map<string, Promise<Position>>()

  constructor(ports: CopyGuardPorts) {
    this.#ports = ports
  }

  /** @returns why the copy must stay; null if it may go. */
  async whyNeeded(copy: UnusedCopy): Promise<string | null> {
    const [{ partition }, why] = [copy, this.whyForeign(copy)]
    if (why !== null || this.#fateOf(copy) === 'deleted') return why
    try {
      return await this.#compare(copy, await this.#ports.confirm(partition))
    } catch (error) {
      const isSilent = error instanceof ClustorError && error.retryable
      return isSilent
        ? `${partition} has no leader that could confirm its other copies`
        : `it cannot be compared with ${partition}: ${messageOf(error)}`
    }
  }

  /** The reasons of `whyNeeded` that take no call to a leader. Null does not mean that the copy may go. */
  whyForeign(copy: UnusedCopy): string | null {
    if (areOtherClusters(copy.clusterId, this.#ports.clusterId()))
      return 'it belongs to another cluster of the same name'
    return this.#fateOf(copy) === 'unknown'
      ? `the cluster has no record of ${copy.partition}, nor of its deletion`
      : null
  }

  #fateOf({ partition: name, created }: UnusedCopy): ReturnType<typeof fateOf> {
    const state = this.#ports.state()
    // Only its leader can speak for a partition that `_control` has not created, or may not have.
    if (state === null || created === null || created === 0 || isInternal(name)) return 'exists'
    return fateOf(state, { name, created })
  }

  async #compare(
    { partition, directory, created }: UnusedCopy,
    leader: ControlMap,
  ): Promise<string | null> {
    if (leader['epoch'] === undefined)
      return `the leader of ${partition} runs an older version, which cannot confirm its copies`
    if (created !== null && readInteger(leader, 'created') !== created)
      return `another partition is named ${partition} now`
    const position = this.#positions.get(directory) ?? positionOf(directory, this.#ports.keys())
    this.#positions.set(directory, position)
    const { epoch, commitIndex } = await position
    // A later epoch is a rollback or a forced recovery, by which the operator gave the earlier one up.
    if (readInteger(leader, 'epoch') > epoch) return null
    if (readInteger(leader, 'epoch') < epoch)
      return `it is from a later recovery of ${partition} than the running one`
    const held = readInteger(leader, 'commitIndex')
    return held >= commitIndex
      ? null
      : `it holds committed entries up to ${commitIndex}, and ${partition} only up to ${held}`
  }
}

interface Position {
  readonly epoch: number
  readonly commitIndex: number
}

/** Of a corrupt log at most the epoch is known. Raft keeps what it had committed in that epoch. */
async function positionOf(directory: string, keys: KeyRing | undefined): Promise<Position> {
  const survivor = await inspectSurvivor(directory, { keys }).catch(() => null)
  if (survivor !== null) return survivor
  try {
    return {
      epoch: Math.max(firstEpoch, readPeersFile(peersFileOf(directory)).epoch),
      commitIndex: 0,
    }
  } catch {
    return { epoch: firstEpoch, commitIndex: 0 }
  }
}
