/** What the database files of a node share, and which format each should have: docs/reference/database-files.md. */
import type { FileFormat, FileHost } from '../../machine/storage/file-host.js'
import { loadAddon } from '../../native/addon.js'
import type { NativePageHost } from '../../native/pages.js'
import { Semaphore } from '../../os/semaphore.js'
import { withKeys } from '../../wal/key-ring.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { wantedVoterCount } from '../replicas/fence-peers.js'
import type { PartitionHostPorts } from './host-ports.js'

/** For the changed pages of all databases. The rest of them wait in temporary files. */
const memoryBytes = 16 * 1024 * 1024
/** Holds the small changes of about 100,000 pages, with their bookkeeping. */
const patchBytes = 24 * 1024 * 1024
/** Half of libuv's threads. */
const turnsMax = 2
/** Of the time for which a machine's `close` is awaited. */
const closeShare = 0.6
const closeMsMin = 600

export class DatabaseHost {
  /** The active epoch of the node's data key; 0 without one. */
  keyEpoch = 0
  readonly #ports: PartitionHostPorts
  readonly #pages: NativePageHost = loadAddon().pages.newHost(memoryBytes, patchBytes)
  readonly #turns = new Semaphore(turnsMax)
  #keys: { readonly ring: KeyRing; readonly loaded: Promise<void> } | null = null

  constructor(ports: PartitionHostPorts) {
    this.#ports = ports
  }

  /** Loads the node's first keys, once. @throws as `withKeys`. */
  async prepare(ring: KeyRing | undefined): Promise<void> {
    if (ring !== undefined) await (this.#keys?.loaded ?? this.rotateKeys(ring))
  }

  /** @throws as `withKeys`. */
  rotateKeys(ring: KeyRing): Promise<void> {
    const before = this.#keys
    const loaded = withKeys(ring, (keys) => {
      if (this.#keys?.ring !== ring) return Promise.resolve()
      loadAddon().pages.setKeys(this.#pages, keys)
      this.keyEpoch = keys?.activeDek ?? 0
      return Promise.resolve()
    }).catch((error: unknown) => {
      this.#keys = before
      throw error
    })
    this.#keys = { ring, loaded }
    return loaded
  }

  hostFor(partition: string): FileHost {
    return {
      pages: this.#pages,
      closeMs: Math.max(closeMsMin, closeShare * this.#ports.config.options.shutdownTimeoutMs),
      inTurn: (work) => this.#turns.run(work),
      marksFiles: () => this.#ports.members.hasControl && this.#ports.mayUse('data-origins'),
      wantedFormat: (current, kind) => this.#wantedFormat(partition, current, kind),
    }
  }

  #wantedFormat(
    partition: string,
    current: FileFormat | null,
    kind: 'database' | 'machine',
  ): FileFormat {
    const { config, members, mayUse } = this.#ports
    const { databaseFormat: option } = config.options
    if (option === 'wal') return option
    if (!members.hasControl || !mayUse('page-store')) return current ?? 'wal'
    if (option === 'encrypted' && this.keyEpoch > 0) return option
    if (option !== 'checksummed' && current === 'encrypted') return current
    // After a kill, edited code would repeat the commands that the file lacks, with no peer to correct it.
    if (kind === 'machine' && wantedVoterCount(this.#ports, partition) === 1) return 'wal'
    return option === 'auto' && current === null && this.keyEpoch > 0 ? 'encrypted' : 'checksummed'
  }
}
