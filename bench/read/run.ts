import { randomBytes } from 'node:crypto'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { DurableLog, KeyRing } from '../../src/log.js'
import { loadPeers } from '../append/peer-install.js'
import { describeMachine, type Machine } from '../cluster/machine.js'
import type { RunContext } from '../flags.js'
import { makeWorkDirectory } from '../work-directory.js'
import { openFileStore } from './file-store.js'
import { measureLoad, type DataSet, type ReadLoad } from './loads.js'
import { loadBaseline, openLogStore, type LogModule } from './log-store.js'
import { openPeerStore, type ReadPeerName } from './peer-stores.js'
import { ratiosOf, rowsOf, type ReadRatio, type ReadRow, type ReadSample } from './rows.js'
import type { EntryGroups, ReadStore } from './store.js'

/** What to measure. */
export interface ReadBench extends RunContext, DataSet {
  readonly loads: readonly ReadLoad[]
  readonly against: readonly ReadPeerName[]
  /** Another built checkout, whose log is measured as well. */
  readonly baseline: string | null
  /** Also measures a log that is read with `borrowsPayloads`. */
  readonly borrows?: boolean
  readonly rounds: number
  /** Measured time of a slice. */
  readonly sliceMs: number
  readonly peerCache: string
}

/** The whole measurement, as `--json` prints it. */
export interface ReadReport extends DataSet {
  readonly benchmark: 'read'
  readonly machine: Machine
  readonly rounds: number
  readonly rows: readonly ReadRow[]
  readonly ratios: readonly ReadRatio[]
}

type StoreOpener = (directory: string, groups: EntryGroups) => Promise<ReadStore>

/** Entries that are appended together: enough to fill blocks of the log's largest default size. */
const groupBytes = 8 * 1024 * 1024
const groupEntriesMax = 16_384

/** Fills every store with the same entries, and reads them from the page cache in alternating slices.
 *  @throws ERR_INVALID_ARGUMENT when a peer or the baseline cannot be loaded; what the signal was aborted with. */
export async function benchRead(bench: ReadBench): Promise<ReadReport> {
  const { entryCount, payloadBytes, rounds } = bench
  const openers = await openersOf(bench)
  const directory = await makeWorkDirectory(bench.directory)
  const stores = new Map<string, ReadStore>()
  try {
    for (const [system, open] of openers) {
      bench.onProgress(`filling ${system}`)
      await mkdir(join(directory, system))
      stores.set(system, await open(join(directory, system), entryGroups(bench)))
    }
    const samples: ReadSample[] = []
    for (let round = 0; round < rounds; round++) {
      samples.push(...(await measureRound(round, stores, bench)))
    }
    const machine = describeMachine(directory)
    const results = { rows: rowsOf(samples), ratios: ratiosOf(samples) }
    return { benchmark: 'read', machine, entryCount, payloadBytes, rounds, ...results }
  } finally {
    for (const store of stores.values()) await store.close()
    await rm(directory, { recursive: true, force: true })
  }
}

async function openersOf(bench: ReadBench): Promise<Map<string, StoreOpener>> {
  const openers = new Map<string, StoreOpener>()
  const addLogs = (name: string, module: LogModule): void => {
    for (const hasKeys of [false, true]) {
      openers.set(hasKeys ? `${name}-keys` : name, (directory, groups) =>
        openLogStore(module, { directory, hasKeys, borrows: false }, groups),
      )
    }
  }
  addLogs('clustor', { DurableLog, KeyRing })
  if (bench.borrows === true) {
    openers.set('clustor-borrow', (directory, groups) =>
      openLogStore({ DurableLog, KeyRing }, { directory, hasKeys: false, borrows: true }, groups),
    )
  }
  if (bench.baseline !== null) addLogs('baseline', await loadBaseline(bench.baseline))
  const modules = await loadPeers(bench.against, bench.peerCache, bench.onProgress, bench.signal)
  for (const name of bench.against) {
    openers.set(name, (directory, groups) => openPeerStore(name, modules, directory, groups))
  }
  openers.set('file', (directory, groups) => openFileStore(directory, bench.payloadBytes, groups))
  return openers
}

function* entryGroups({ entryCount, payloadBytes, signal }: ReadBench): EntryGroups {
  const groupCount = Math.min(groupEntriesMax, Math.ceil(groupBytes / payloadBytes))
  for (let firstIndex = 1; firstIndex <= entryCount; firstIndex += groupCount) {
    signal.throwIfAborted()
    const length = Math.min(groupCount, entryCount - firstIndex + 1)
    const bytes = randomBytes(length * payloadBytes)
    yield Array.from({ length }, (_, position) => {
      const payload = bytes.subarray(position * payloadBytes, (position + 1) * payloadBytes)
      payload.writeUint32LE(firstIndex + position)
      return { index: firstIndex + position, payload }
    })
  }
}

async function measureRound(
  round: number,
  stores: ReadonlyMap<string, ReadStore>,
  bench: ReadBench,
): Promise<ReadSample[]> {
  const samples: ReadSample[] = []
  // Every other round runs in the opposite order, so that no store always follows the same one.
  for (const [system, store] of round % 2 === 0 ? [...stores] : [...stores].toReversed()) {
    bench.onProgress(`round ${round + 1} of ${bench.rounds}: ${system}`)
    // Brings the files back into the page cache.
    await store.replay(() => !bench.signal.aborted)
    for (const load of bench.loads) {
      // A store that blocks gives the event loop no turn in which to hear of Ctrl-C.
      await new Promise(setImmediate)
      bench.signal.throwIfAborted()
      await measureLoad(store, load, bench, bench.sliceMs / 4)
      const figures = await measureLoad(store, load, bench, bench.sliceMs)
      if (figures !== null) samples.push({ system, load, ...figures })
    }
  }
  return samples
}
