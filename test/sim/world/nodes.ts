import { existsSync, readFileSync } from 'node:fs'

import type { Ended } from '../../../src/testing.js'
import { Nodes } from '../../campaign/nodes.js'
import { Disk } from './runtime/disk.js'
import { errnos } from './runtime/errnos.js'
import type { Machine } from './runtime/machine.js'
import { currentWorld } from './runtime/world.js'
import { descriptorsMaxOf, keysFile, smallDiskBytes } from './settings.js'
import type { Feature } from './settings.js'

const readsEncryptedFiles =
  /^(backup (restore|verify|prune)|recover (force|compare|set-aside)|log reencrypt) /

/** The last line of a node whose start has met a failing disk. */
const failedStart = new RegExp(
  [
    'ERR_(IO|DISK_FULL|NOT_WRITABLE|TOO_MANY_FILES|READ_ONLY_FILESYSTEM|QUOTA_EXCEEDED)',
    ...new Set(errnos),
    'Unknown system error|disk I/O|disk is full',
  ].join('|'),
)
const restartMs = 500

/** The nodes of a world, each on a machine of its own. */
export class WorldNodes extends Nodes {
  readonly #features: readonly Feature[]
  #copyCount = 0
  #managerCount = 0

  constructor(features: readonly Feature[], ...given: ConstructorParameters<typeof Nodes>) {
    super(...given)
    this.#features = features
  }

  machine(name: string): Machine {
    const machine = currentWorld()!.machine(name)
    if (this.#features.includes('walDir')) machine.logDisk ??= new Disk(machine.world, machine.disk)
    return machine
  }

  override dataDir(name: string): string {
    return `/machines/${this.machine(name).name}/data`
  }

  /** An unused name for the machine and the cluster of a restored copy. */
  nextCopyName(): string {
    return `copy${++this.#copyCount}`
  }

  /** Where a node keeps a partition: in its data directory, and with `walDir` also there. */
  directoriesOf(name: string, partition: string): string[] {
    const directory = `${this.dataDir(name)}/${partition}`
    const file = `${directory}/current.json`
    const text = existsSync(file) ? readFileSync(file, 'utf8') : '{}'
    const { walVolume } = JSON.parse(text) as { walVolume?: string }
    return walVolume === undefined ? [directory] : [directory, walVolume]
  }

  override launch(name: string): void {
    const machine = this.machine(name)
    if (this.#features.includes('small disks'))
      for (const disk of machine.disks) disk.capacityBytes = smallDiskBytes
    machine.descriptorsMax = descriptorsMaxOf(this.#features)
    super.launch(name)
  }

  /** Like a service manager, this returns while the program is still loading. */
  override start(name: string): Promise<void> {
    this.launch(name)
    return Promise.resolve()
  }

  /** Until this is disposed of, a node starts again if it has exited because its disk failed during its start. */
  manageServices(): Disposable {
    const timer = setInterval(() => this.#restartFailed(), restartMs)
    this.#managerCount += 1
    return {
      [Symbol.dispose]: () => {
        clearInterval(timer)
        this.#managerCount -= 1
      },
    }
  }

  override assertNoneExited(): void {
    if (this.#managerCount > 0) this.#restartFailed()
    super.assertNoneExited()
  }

  override command(...words: readonly string[]): Promise<Ended> {
    const needsKeys = this.#features.includes('keys') && readsEncryptedFiles.test(words.join(' '))
    return super.command(...words, ...(needsKeys ? [`--keys=${keysFile}`] : []))
  }

  async restart(name: string): Promise<void> {
    await this.stop(name)
    this.launch(name)
  }

  protected override directoryFlags(name: string): string[] {
    return [
      `--data-dir=${this.dataDir(name)}`,
      ...(this.#features.includes('backup') ? [`--backup-to=${this.backupDir}`] : []),
      ...(this.#features.includes('walDir') ? [`--wal-dir=/machines/${name}/wal`] : []),
    ]
  }

  #restartFailed(): void {
    for (const name of this.exited)
      if (failedStart.test(this.exitMessageOf(name))) this.launch(name)
  }
}
