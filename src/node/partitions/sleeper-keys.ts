/** Which keys a closed replica or a database file needs. An open log refuses a ring that lacks one; for these, the node has to. */
import { open, readdir } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { readCurrent } from '../../snapshot/current-file.js'
import { diskFiles } from '../../snapshot/files.js'
import { signingEpochOf } from '../../snapshot/snapshot-keys.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import { keyPrintsOf } from '../../wal/key-epochs.js'
import type { KeyRing } from '../../wal/key-ring.js'
import type { KeyPrints, SleepNote } from '../replicas/sleep-note.js'

export type NeededKeys = Pick<SleepNote, 'logKeys' | 'stateKeys'>

/** In the header of a segment: docs/reference/wal-format.md. */
const epochsOffset = 60

const printsOfRing = new WeakMap<KeyRing, Promise<KeyPrints>>()

/** @param state.fileEpoch the oldest key epoch of its database file; 0 for none.
 *  @throws what the file system and the key provider say. */
export async function findNeededKeys(
  directory: string,
  ring: KeyRing | undefined,
  { snapshots, fileEpoch }: { readonly snapshots: SnapshotStore; readonly fileEpoch: number },
): Promise<NeededKeys> {
  if (ring === undefined) return { logKeys: {}, stateKeys: {} }
  const names = [`data key ${fileEpoch}`]
  for (const name of await snapshots.names()) {
    // One that cannot be opened with the present keys is of no use already. Any other failure says nothing.
    const found = await snapshots.find(name).catch(unlessUnusable)
    if (found === null) continue
    const { manifest } = found
    names.push(`data key ${manifest.encryption.dek_epoch}`)
    names.push(`MAC key ${await signingEpochOf(ring, manifest)}`)
  }
  return { logKeys: await findLogKeys(directory, ring), stateKeys: await pickPrints(ring, names) }
}

const findLogKeys = async (directory: string, ring: KeyRing): Promise<KeyPrints> =>
  pickPrints(ring, await keysOfLog(directory))

/** Checks a closed replica before a key is retired. @param note null if it has not been opened since the node started.
 *  @throws ERR_BUSY without a note; as `assertHasKeys`. */
export async function assertReadableWith(
  directory: string,
  note: NeededKeys | null,
  rings: { readonly current: KeyRing; readonly next: KeyRing },
): Promise<void> {
  if (note === null) {
    const partition = path.basename(directory)
    const message = `partition ${partition} has not been opened since this node started, so the keys that it needs are unknown; try again later. The keys in use were not changed`
    throw new ClustorError('ERR_BUSY', message, { fields: { partition } })
  }
  // `clustor log reencrypt` may have given the log keys that its note lacks.
  const logKeys = await findLogKeys(directory, rings.current).catch(() => note.logKeys)
  await assertHasKeys(directory, { ...note, logKeys }, rings.next)
}

/** Checks an open database before a key is retired. @param fileEpoch the oldest key epoch of its file.
 *  @throws ERR_KEY_UNKNOWN_EPOCH; ERR_KEY_WRONG; what the key provider says. */
export async function assertFileReadableWith(
  partition: string,
  fileEpoch: number,
  rings: { readonly current: KeyRing; readonly next: KeyRing },
): Promise<void> {
  const key = `data key ${fileEpoch}`
  const [needed, held] = [await printsOf(rings.current), await printsOf(rings.next)]
  if (needed[key] !== undefined && needed[key] !== held[key])
    throw keyIsNeeded('the database file of', partition, key, held)
}

/** Whether the next ring lacks or replaces a key of the current one. */
export async function retiresKeys(current: KeyRing, next: KeyRing): Promise<boolean> {
  const kept = await printsOf(next)
  return Object.entries(await printsOf(current)).some(([name, print]) => kept[name] !== print)
}

/** @throws ERR_KEY_UNKNOWN_EPOCH; ERR_KEY_WRONG; what the file system and the key provider say. */
export async function assertHasKeys(
  directory: string,
  { logKeys, stateKeys }: NeededKeys,
  ring: KeyRing | undefined,
): Promise<void> {
  const held = ring === undefined ? {} : await printsOf(ring)
  const lacking = (needed: KeyPrints): string[] =>
    Object.keys(needed).filter((name) => held[name] !== needed[name])
  // `clustor log reencrypt` may have rewritten the log since.
  const inUse = lacking(logKeys).length === 0 ? [] : await keysOfLog(directory)
  const [key] = [...lacking(logKeys).filter((name) => inUse.includes(name)), ...lacking(stateKeys)]
  if (key !== undefined) throw keyIsNeeded('the sleeping', path.basename(directory), key, held)
}

function keyIsNeeded(what: string, partition: string, key: string, held: KeyPrints): ClustorError {
  const isMissing = held[key] === undefined
  const message = `${what} partition ${partition} needs ${key}, which the new keys ${isMissing ? 'lack' : 'replace with another one'}; keep that key. The keys in use were not changed`
  const code = isMissing ? 'ERR_KEY_UNKNOWN_EPOCH' : 'ERR_KEY_WRONG'
  return new ClustorError(code, message, { fields: { partition } })
}

async function pickPrints(ring: KeyRing, names: readonly string[]): Promise<KeyPrints> {
  return Object.fromEntries(
    Object.entries(await printsOf(ring)).filter(([name]) => names.includes(name)),
  )
}

/** A key provider is asked once, and not for each of thousands of partitions. */
function printsOf(ring: KeyRing): Promise<KeyPrints> {
  const prints = printsOfRing.get(ring) ?? keyPrintsOf(ring)
  printsOfRing.set(ring, prints)
  prints.catch(() => printsOfRing.delete(ring))
  return prints
}

async function keysOfLog(directory: string): Promise<string[]> {
  const current = await readCurrent(diskFiles, directory)
  const log = path.join(current.walVolume ?? directory, current.log)
  const names: string[] = []
  for (const segment of (await readdir(log)).filter((name) => /^segment-\d+\.log$/.test(name))) {
    const file = await open(path.join(log, segment), 'r')
    const epochs = Buffer.alloc(8)
    await file.read(epochs, 0, epochs.length, epochsOffset).finally(() => file.close())
    names.push(`data key ${epochs.readUInt32LE(0)}`, `MAC key ${epochs.readUInt32LE(4)}`)
  }
  return names
}

function unlessUnusable(error: unknown): null {
  const codes = ['ERR_SNAPSHOT_CORRUPT', 'ERR_SNAPSHOT_REFUSED', 'ERR_KEY_UNKNOWN_EPOCH']
  if (error instanceof ClustorError && codes.includes(error.code)) return null
  throw error
}
