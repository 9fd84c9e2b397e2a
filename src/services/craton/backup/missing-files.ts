/** Finds the files that a continuous backup has lost, for example to a bucket's expiry rule, or has only in part, as after an
 *  interrupted copy. Segments are compared by their sizes. The other files are small, and are read to their ends. */
import { statSync } from 'node:fs'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import { segmentName } from '../store/segments.js'
import type { Batches } from './entries.js'
import { endEntry, parseEntries, toLines } from './entries.js'
import { keysDigest } from './increment.js'
import { isStreamKey, keysAt } from './key-files.js'
import type { BackupManifest, Increment } from './manifest.js'
import {
  addedKeysName,
  incrementName,
  incrementsFolder,
  keysName,
  numberOf,
  parseManifest,
} from './manifest.js'
import type { SourceState } from './source.js'
import type { BackupStore } from './stores.js'
import { getText } from './stores.js'

/** Files that are read at the same time. */
const readsMax = 16
const lastLine = Buffer.from(toLines([endEntry]))

/** @returns their names. */
export async function findMissingFiles(
  store: BackupStore,
  manifest: BackupManifest,
  { source, segmentCount }: { readonly source: SourceState; readonly segmentCount: number },
): Promise<string[]> {
  const sizes = await store.sizes('log')
  const segments = Array.from({ length: segmentCount }, (_, at) => `log/${segmentName(at)}`).filter(
    (name) => sizes.get(name) !== statSync(path.join(source.dataDirectory, name)).size,
  )
  const { increment: head } = manifest
  // Without increments, every round writes all other files again.
  if (head === undefined) return segments
  const { rounds, missing } = await readRounds(store, head)
  const lists = rounds.flatMap(({ id, ids }) => [
    ...(numberOf(id) > head.keys_round ? [addedKeysName(id)] : []),
    ...ids.filter((name) => numberOf(name) >= head.first_day),
  ])
  const areWhole = await readEach(lists, (name) => hasLastLine(store, name))
  return [
    ...segments,
    ...missing,
    ...((await hasAllKeys(store, manifest, source)) ? [] : [keysName]),
    ...lists.filter((_, at) => areWhole[at] !== true),
  ]
}

/** Follows the rounds back to one that has no predecessor, as a restore does. */
async function readRounds(
  store: BackupStore,
  head: Increment,
): Promise<{ readonly rounds: readonly Increment[]; readonly missing: readonly string[] }> {
  const found = await readEach(await store.list(incrementsFolder), (name) =>
    readIncrement(store, name),
  )
  const unread = new Map(found.flatMap((round) => (round === undefined ? [] : [[round.id, round]])))
  const rounds: Increment[] = []
  for (let id: string | null = head.id; id !== null;) {
    const round: Increment | undefined = unread.get(id)
    if (round === undefined) return { rounds, missing: [incrementName(id)] }
    unread.delete(id)
    rounds.push(round)
    id = round.previous
  }
  return { rounds, missing: [] }
}

async function readIncrement(store: BackupStore, name: string): Promise<Increment | undefined> {
  const text = name.endsWith('.json') ? await getText(store, name) : null
  try {
    return text === null ? undefined : parseManifest(text, name).increment
  } catch (error) {
    if (error instanceof CratonError && error.code === 'log_damaged') return undefined
    throw error
  }
}

async function hasLastLine(store: BackupStore, name: string): Promise<boolean> {
  let end = Buffer.alloc(0)
  for await (const chunk of (await store.get(name)) ?? [])
    end = Buffer.concat([end, Buffer.from(chunk)]).subarray(-lastLine.length)
  return end.equals(lastLine)
}

/** `keys.ndjson` has no last line of its own. But the tenants and removals follow the keys of the streams, so any cut loses one. */
async function hasAllKeys(
  store: BackupStore,
  manifest: BackupManifest,
  source: SourceState,
): Promise<boolean> {
  const present = await namesIn(parseEntries((await store.get(keysName)) ?? [])).catch(
    (error: unknown) => {
      if (error instanceof SyntaxError) return new Set<string>()
      throw error
    },
  )
  if (present.size === 0) return false
  // After a change, this round writes the file again anyway.
  if (manifest.increment?.keys_digest !== keysDigest({ source, manifest })) return true
  return [...(await namesIn(keysAt(source, manifest.position + 1)))].every((name) =>
    present.has(name),
  )
}

/** Leaves out the keys of streams, which may be too many for the memory. */
async function namesIn(batches: Batches): Promise<Set<string>> {
  const names = new Set<string>()
  for await (const batch of batches)
    for (const entry of batch) if (!isStreamKey(entry)) names.add(entry[0])
  return names
}

async function readEach<Value>(
  names: readonly string[],
  read: (name: string) => Promise<Value>,
): Promise<Value[]> {
  const values: Value[] = []
  for (let at = 0; at < names.length; at += readsMax)
    values.push(...(await Promise.all(names.slice(at, at + readsMax).map(read))))
  return values
}
