import { openStorage } from '../../../src/node/replicas/partition-storage.js'
import type { PartitionStorage } from '../../../src/node/replicas/partition-storage.js'
import type { OpenLogOptions } from '../../../src/wal/log-settings.js'
import { openReplicaLog } from '../../../src/wal/native-replica-log.js'
import type { ReplicaLog } from '../../../src/wal/replica-log.js'
import { ManualTimers } from '../../support/manual-timers.js'
import { MemoryFiles } from '../../support/memory-files.js'
import { loadSimulation } from '../../support/simulated-machine.js'
import type { PumpedLog, SimulatedMachine } from '../../support/simulated-machine.js'

export const identity = { cluster: 'sim', partition: 'p', replica: 1 }
const small = {
  segmentBytes: 65_536,
  ledgerBytesMax: 65_536,
  headroomBytes: 65_536,
  payloadBytesMax: 16_384,
}

/** A machine whose power can fail at any call, with the storage of one partition on it. The real log has a simulated disk of its
 *  own; among the other files it is represented by one that says where it is, so it is gone when its directory is removed or moved. */
export class Machine {
  files = new MemoryFiles()
  readonly logDisk: SimulatedMachine
  #native: PumpedLog | null = null
  #logCount = 0

  /** @param seed decides what a crash leaves of the writes that were not synced. */
  constructor(seed: number) {
    this.logDisk = new (loadSimulation().SimulatedDisk)(seed)
  }

  open(): Promise<PartitionStorage> {
    const { files } = this
    const options = { ...small, directory: '/data/p', identity, verifyThreads: 1 }
    return openStorage(
      { ...options, snapshotsKept: 1, answerBeforeSync: false, currentKeys: () => undefined },
      {
        files,
        nowMs: () => 0,
        openLog: (given) => this.#openLog(given),
        hasLog: async (directory) => (await files.list(directory)).length > 0,
      },
    )
  }

  /** Lets the log work until a promise is settled. */
  async run<Value>(work: Promise<Value>): Promise<Value> {
    const settled = work.then(
      () => true,
      () => true,
    )
    const turn = (): Promise<boolean> => new Promise((resolve) => setImmediate(resolve, false))
    while (!(await Promise.race([settled, turn()]))) this.#native?.pump(true)
    return await work
  }

  restart(): void {
    this.logDisk.restart()
    this.files = this.files.restarted()
    this.#native = null
  }

  async #openLog(options: OpenLogOptions): Promise<ReplicaLog> {
    const marker = `${options.walDirectory ?? ''}/place`
    const known = (await this.files.read(marker))?.toString()
    const walDirectory = known ?? `/data/p/log-${++this.#logCount}`
    if (known === undefined) await this.files.replace(marker, walDirectory)
    return await openReplicaLog(
      { ...options, walDirectory },
      {
        openLog: async (given, complete) => {
          const opened = await this.logDisk.openLog(given, complete)
          this.#native = opened.log as PumpedLog
          return opened
        },
        openProgress: loadSimulation().openProgress,
        timers: new ManualTimers(),
      },
    )
  }
}
