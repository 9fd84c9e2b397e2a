import { randomBytes } from 'node:crypto'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ClustorError, messageOf } from '../../src/base/errors.js'
import type { DurableLog, KeyRing } from '../../src/log.js'
import { smallBatchBytes, type EntryGroups, type ReadStore } from './store.js'

/** The log of this build or of another one. */
export interface LogModule {
  readonly DurableLog: typeof DurableLog
  readonly KeyRing: typeof KeyRing
}

interface LogStoreSettings {
  readonly directory: string
  readonly hasKeys: boolean
  /** Whether its replays have `borrowsPayloads`. */
  readonly borrows: boolean
}

/** Loads the log of another built checkout. @throws ERR_INVALID_ARGUMENT */
export async function loadBaseline(checkout: string): Promise<LogModule> {
  const path = join(resolve(checkout), 'dist', 'src', 'log.js')
  try {
    return (await import(pathToFileURL(path).href)) as LogModule
  } catch (cause) {
    const message = `--baseline ${checkout} is not a built checkout (${messageOf(cause)}); run npm run build in it`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
  }
}

/** Fills a log by concurrent appends, which make large blocks, and opens it again. */
export async function openLogStore(
  { DurableLog, KeyRing }: LogModule,
  { directory, hasKeys, borrows }: LogStoreSettings,
  groups: EntryGroups,
): Promise<ReadStore> {
  const ring = { dek: { 1: randomBytes(32) }, mac: { 1: randomBytes(32) } }
  using keys = hasKeys ? KeyRing.fromBytes({ ...ring, activeDek: 1, activeMac: 1 }) : undefined
  const options = { directory, keys, durability: 'group', unsafeFileSystem: true } as const
  const { log: writer } = await DurableLog.open(options)
  try {
    for (const group of groups) {
      await Promise.all(group.map(({ payload }) => writer.append(payload)))
    }
  } finally {
    await writer.close()
  }
  const { log } = await DurableLog.open(options)
  // The scrubber would add to the bytes read, and evict the files from the page cache.
  log.pauseScrub()
  return storeOf(log, borrows ? { borrowsPayloads: true } : {})
}

const storeOf = (log: DurableLog, options: { readonly borrowsPayloads?: true }): ReadStore => ({
  replay: async (visit) => {
    for await (const { payload } of log.read(options)) if (!visit(payload)) return
  },
  replayInSmallBatches: async (visit) => {
    for await (const batch of log.readBatches({ ...options, batchBytesMax: smallBatchBytes })) {
      if (!batch.every(({ payload }) => visit(payload))) return
    }
  },
  get: async (index) => {
    for await (const { payload } of log.read({ from: index, to: index })) return payload
    return undefined
  },
  close: () => log.close(),
})
