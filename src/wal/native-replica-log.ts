import { ClustorError } from '../base/errors.js'
import { asIndex, type LogIndex, type Term } from '../base/ids.js'
import { invariant } from '../base/invariant.js'
import { loadAddon } from '../native/addon.js'
import { readSyncTimes } from '../native/log-stats.js'
import type { TimeCount } from '../native/log-stats.js'
import { toClustorError } from '../native/native-error.js'
import type { Ownership } from '../os/lent-bytes.js'
import { assertOwned } from '../os/lent-bytes.js'
import type { EntryKind } from '../raft/entry-range.js'
import { lendHardState, lendLengths } from './addon-arguments.js'
import { FrameCache } from './frame-cache.js'
import { blankFrames, frameOverheadBytes, PayloadCursor, rangeOfFrames } from './frames.js'
import { closedError, LogDriver, type LogListener, type PendingWrite } from './log-driver.js'
import type { KeyRing } from './key-ring.js'
import { processHost, type LogHost } from './log-host.js'
import type { LogStatus } from './log-report.js'
import { readLogSettings, type LogSettings, type OpenLogOptions } from './log-settings.js'
import { readStatus } from './log-status.js'
import { toRecoveredLog } from './recovered.js'
import type { BlankFrames, FrameBatch, LogWrite, RecoveredLog, ReplicaLog } from './replica-log.js'
import { ReplicaReader } from './replica-reader.js'
import { safeFrameBytes, storablePayloadBytes } from './storable-payload.js'

type Done = (error: ClustorError | null) => void

/** Opens the log of one replica. Refusals as `DurableLog.open`.
 *  @param host what it runs on: this process, unless a simulation says otherwise. */
export async function openReplicaLog(
  options: OpenLogOptions,
  host: LogHost = processHost,
): Promise<ReplicaLog> {
  const settings = readLogSettings(options, 'openReplicaLog')
  const { driver, recovery } = await LogDriver.open(settings, { recoverEntries: true }, host)
  return new NativeReplicaLog(driver, settings, toRecoveredLog(recovery))
}

class NativeReplicaLog implements ReplicaLog {
  readonly recovered: RecoveredLog
  readonly writeBytesMax: number
  readonly #driver: LogDriver
  readonly #settings: LogSettings
  readonly #cache: FrameCache
  readonly #reader: ReplicaReader
  readonly #cursor = new PayloadCursor()
  /** Writes that wait until the driver is done with a failure. */
  readonly #held: PersistedWrite[] = []
  #lastIndex: LogIndex

  constructor(driver: LogDriver, settings: LogSettings, recovered: RecoveredLog) {
    this.#driver = driver
    this.#settings = settings
    this.recovered = recovered
    this.writeBytesMax = safeFrameBytes(settings)
    this.#cache = new FrameCache(settings.recentFramesBytesMax)
    this.#reader = new ReplicaReader(driver, this.#cache)
    this.#lastIndex = recovered.entries.lastIndex
    driver.attach({
      failed: (durableIndex) => {
        this.#forgetAbove(asIndex(durableIndex))
      },
      resumed: () => {
        this.#submitHeld()
      },
    })
  }

  storablePayloadBytes(term: number, entriesAhead: number): number {
    const index = this.#lastIndex + entriesAhead
    return storablePayloadBytes(this.#settings, { term, index, isSealed: this.#driver.isSealing })
  }

  encode(
    term: Term,
    firstIndex: LogIndex,
    kind: EntryKind,
    payloads: readonly Uint8Array[] | BlankFrames,
  ): FrameBatch {
    const { bytes, byteLengths } = 'byteLengths' in payloads ? payloads : blankFrames(payloads)
    const count = byteLengths.length
    invariant(count > 0, 'W1', { payloads: count })
    for (let at = 0; at < count; at++) {
      this.#checkPayload((byteLengths[at] ?? 0) - frameOverheadBytes, at)
    }
    assertOwned(bytes)
    loadAddon().sealFrames(bytes, lendLengths(byteLengths), term, firstIndex, kind)
    const lastIndex = asIndex(firstIndex + count - 1)
    const runs = [{ term, kind, count }]
    return { range: { firstIndex, lastIndex, runs, byteLengths }, bytes }
  }

  decode(bytes: Uint8Array): FrameBatch {
    return decodeFrames(bytes)
  }

  payload(batch: FrameBatch, position: number): Uint8Array {
    return this.#cursor.payload(batch, position)
  }

  persist(write: LogWrite, done: Done): void {
    if (this.#driver.closed) {
      queueMicrotask(() => {
        done(closedError())
      })
      return
    }
    this.#remember(write)
    const persisted = new PersistedWrite(write, this.#guardReads(write, done))
    if (this.#driver.ready) this.#submit(persisted)
    else this.#held.push(persisted)
  }

  cached(firstIndex: LogIndex, lastIndex: LogIndex, bytesMax: number): FrameBatch | null {
    return this.#cache.get(firstIndex, lastIndex, bytesMax)
  }

  releaseCached(firstNeeded: () => LogIndex, keptBytes: number): void {
    this.#cache.release(firstNeeded, keptBytes)
  }

  async read(
    firstIndex: LogIndex,
    lastIndex: LogIndex,
    bytesMax: number,
    ownership?: Ownership,
  ): Promise<FrameBatch> {
    return await this.#reader.read({ firstIndex, lastIndex, bytesMax, ownership })
  }

  async truncatePrefix(before: LogIndex): Promise<void> {
    const resume = this.#reader.suspendReadAhead()
    try {
      await this.#driver.ask((native) => native.truncatePrefix(before))
    } finally {
      resume()
    }
  }

  listen(listener: LogListener): void {
    this.#driver.listen(listener)
  }

  async rotateKeys(ring: KeyRing): Promise<void> {
    await this.#driver.rotateKeys(ring)
  }

  setDurability(durability: 'strict' | 'group'): void {
    if (!this.#driver.closed) this.#driver.native.setStrict(durability === 'strict')
  }

  economize(keptFreeBytes: number | null): void {
    if (!this.#driver.closed) this.#driver.native.economize(keptFreeBytes)
  }

  trimOnClose(): void {
    if (!this.#driver.closed) this.#driver.native.trimOnClose()
  }

  endSegment(): void {
    if (!this.#driver.closed) this.#driver.native.endSegment()
  }

  async releaseUnused(keptBytes: number): Promise<void> {
    await this.#driver.ask((native) => native.releaseUnused(keptBytes))
  }

  tailFreeBytes(): number {
    return this.#driver.stats().tailFreeBytes
  }

  status(): LogStatus {
    return readStatus(this.#driver, {
      lastIndex: this.#lastIndex,
      cachedBytes: this.#cache.bytes,
    })
  }

  syncTimes(): readonly TimeCount[] {
    return readSyncTimes(this.#driver.native)
  }

  async close(): Promise<void> {
    const closing = this.#driver.close()
    this.#reader.suspendReadAhead()
    for (const write of this.#held.splice(0)) write.settle(closedError())
    await closing
    this.#cache.clear()
  }

  #checkPayload(bytes: number, position: number): void {
    const { payloadBytesMax } = this.#settings
    if (bytes <= payloadBytesMax) return
    throw new ClustorError(
      'ERR_TOO_LARGE',
      `payload ${position} has ${bytes} bytes; payloadBytesMax is ${payloadBytesMax}`,
      { fields: { position, bytes, bytesMax: payloadBytesMax } },
    )
  }

  /** Nothing is read ahead while a truncation is under way, because the disk still shows what it drops. */
  #guardReads({ truncateFrom }: LogWrite, done: Done): Done {
    if (truncateFrom === undefined) return done
    const resume = this.#reader.suspendReadAhead()
    return (error) => {
      resume()
      done(error)
    }
  }

  /** Makes the write visible to `cached`, durable or not. */
  #remember({ truncateFrom, frames }: LogWrite): void {
    if (truncateFrom !== undefined && truncateFrom <= this.#lastIndex) {
      this.#forgetAbove(asIndex(truncateFrom - 1))
    }
    if (frames === undefined) return
    const { firstIndex, lastIndex } = frames.range
    invariant(firstIndex === this.#lastIndex + 1, 'W3', { firstIndex, lastIndex: this.#lastIndex })
    this.#cache.push(frames)
    this.#lastIndex = lastIndex
  }

  #forgetAbove(lastIndex: LogIndex): void {
    this.#cache.truncateFrom(asIndex(lastIndex + 1))
    this.#lastIndex = lastIndex
  }

  #submitHeld(): void {
    for (const write of this.#held.splice(0)) this.#submit(write)
  }

  #submit(persisted: PersistedWrite): void {
    const { hardState, truncateFrom, frames } = persisted.write
    if (frames !== undefined) assertOwned(frames.bytes)
    const sequence = this.#driver.native.submit(
      hardState === undefined ? null : lendHardState(hardState),
      truncateFrom ?? 0,
      frames?.bytes ?? null,
      frames === undefined ? null : lendLengths(frames.range.byteLengths),
      frames?.range.firstIndex ?? 0,
      frames?.range.runs.at(-1)?.term ?? 0,
    )
    invariant(sequence !== 0, 'W4', { closed: this.#driver.closed })
    persisted.submitted()
    this.#driver.submitted(persisted, sequence)
  }
}

/** A write between `persist` and its completion. */
class PersistedWrite implements PendingWrite {
  readonly #done: Done
  #write: LogWrite | null
  readonly entries: number
  readonly bytes: number
  sequence = 0

  constructor(write: LogWrite, done: Done) {
    this.#write = write
    this.#done = done
    this.entries = write.frames?.range.byteLengths.length ?? 0
    this.bytes = write.frames?.bytes.length ?? 0
  }

  get write(): LogWrite {
    invariant(this.#write !== null, 'W4')
    return this.#write
  }

  /** The addon has its own copy: the frames are let go. */
  submitted(): void {
    this.#write = null
  }

  settle(error: ClustorError | null): void {
    this.#done(error)
  }
}

/** Checks frames that came from elsewhere; it needs no open log. @throws as `ReplicaLog.decode`. */
export function decodeFrames(bytes: Uint8Array): FrameBatch {
  try {
    loadAddon().parseFrames(bytes)
  } catch (error) {
    throw toClustorError(error)
  }
  return { range: rangeOfFrames(bytes), bytes }
}
