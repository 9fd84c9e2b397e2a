import { resolve } from 'node:path'

import type { NodeConfig } from '../../config/node-config.js'
import { DiskSpace } from './disk-space.js'
import { Volume } from './volume.js'

/** The one `Volume` of each directory of a node. Its parts share them, so that they agree about each reserve. */
export class NodeVolumes {
  /** Of `dataDir`, `walDir` and `snapshotDir`. */
  readonly all: readonly Volume[]
  readonly data: Volume
  readonly snapshots: Volume
  /** Of the fullest volume. */
  readonly space: DiskSpace
  readonly #wal: Volume
  #logs: Volume | undefined

  constructor(config: Pick<NodeConfig, 'dataDir' | 'walDir' | 'snapshotDir'>) {
    const byPath = new Map<string, Volume>()
    const volumeOf = (directory: string): Volume => {
      const volume = byPath.get(resolve(directory)) ?? new Volume(directory)
      byPath.set(resolve(directory), volume)
      return volume
    }
    this.data = volumeOf(config.dataDir)
    this.#wal = volumeOf(config.walDir ?? config.dataDir)
    this.snapshots = volumeOf(config.snapshotDir ?? config.dataDir)
    this.all = [...byPath.values()]
    this.space = new DiskSpace(...this.all)
  }

  /** The same object as `data`, unless `walDir` is on another file system. The directories must exist. */
  get logs(): Volume {
    return (this.#logs ??= this.#wal.isSameAs(this.data) ? this.data : this.#wal)
  }
}
