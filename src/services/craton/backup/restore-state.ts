/** Builds a node's replicated state from a backup, in bounded memory. */
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import type { RecordHead } from '../core/record.js'
import { parseHead, textHash } from '../core/record.js'
import { erasedTenants, removalsIn, revokedPrefix } from '../core/removals.js'
import type { Entry } from '../core/state.js'
import { erasedMark, keys, restoredKey } from '../core/state.js'
import { leafHash } from '../core/tree.js'
import { scanSegment, segmentNames } from '../store/scan.js'
import type { LogEnd } from '../store/segments.js'
import { StateStore } from '../store/state-store.js'
import { isStreamKey } from './key-files.js'
import type { OpenBackup } from './open.js'
import { clampCursor } from './rewind.js'
import { isWithin } from './state-parts.js'

/** Writes `meta/state` beside the backup's log. The files of a stream may be newer than its manifest, so each entry is checked. */
export async function restoreState(backup: OpenBackup, end: LogEnd): Promise<void> {
  const { directory, manifest } = backup
  const { root } = manifest
  const state = await StateStore.open(path.join(directory, 'meta', 'state'))
  try {
    const erased = await restoreKeys(state, backup, end.size)
    const lastTime = await restoreStreams(state, path.join(directory, 'log'), erased)
    for await (const batch of backup.stateEntries) {
      for (const entry of batch.filter((each) => isWithin(each, end.size))) {
        if (!entry[0].startsWith('cursor/')) state.put(...entry)
        else if (manifest.cursors === undefined) state.put(...clampCursor(entry, end.size))
      }
      await state.flushIfLarge()
    }
    for (const cursor of Object.entries(manifest.cursors ?? {})) state.put(...cursor)
    const digest = textHash([root, ...erased.toSorted()].join())
    state.put('synced', JSON.stringify({ index: 0, lastTime, ...end }))
    state.put(restoredKey, JSON.stringify({ size: end.size, root, digest }))
    await state.flush()
  } finally {
    await state.close()
  }
}

/** @returns the names of the erased keys. */
async function restoreKeys(
  state: StateStore,
  backup: OpenBackup,
  size: number,
): Promise<readonly string[]> {
  const summary = backup.keys.entries.filter((entry) => isWithin(entry, size))
  const tenants = new Set(summary.flatMap(([key]) => /^tenant\/(\d+)$/.exec(key)?.[1] ?? []))
  const isOfState = ([key]: Entry): boolean =>
    key.startsWith('key/') ? tenants.has(key.split('/')[1] ?? '') : !key.startsWith(revokedPrefix)
  const entries = summary.filter(isOfState)
  for (const entry of entries) state.put(...entry)
  state.put(keys.tenants, JSON.stringify([...tenants].map(Number)))
  for await (const batch of backup.keyEntries) {
    for (const [key, value] of batch.filter((entry) => isStreamKey(entry) && isOfState(entry))) {
      // A stream can be in several files. Its list of keys only grows, until it is erased.
      const known = state.get(key) ?? ''
      if (known !== erasedMark && value.length > known.length) state.put(key, value)
    }
    await state.flushIfLarge()
  }
  return removalsIn(entries).erased
}

/** Writes what the records tell. @returns the time of the last one. */
async function restoreStreams(
  state: StateStore,
  log: string,
  erased: readonly string[],
): Promise<string> {
  const erasedIds = new Set(erasedTenants({ erased }).map(({ id }) => id))
  const counts = new Map<number, number>()
  let lastTime = ''
  for (const name of segmentNames(log)) {
    for (const { head, stored } of scanSegment(log, name)) {
      const parsed = parseHead(head.toString())
      const { tenant, stream, version, position, time } = parsed
      const isErased = (): boolean =>
        erasedIds.has(tenant) && state.get(keys.tenant(tenant)) === undefined
      if (version === 1 && !isErased()) requireKey(state, parsed, stored)
      const leaf = leafHash(head).toString('base64')
      state.put(keys.head(tenant, stream), JSON.stringify({ version, position, leaf }))
      state.put(keys.version(tenant, stream, version), String(position))
      if (version === 1) counts.set(tenant, (counts.get(tenant) ?? 0) + 1)
      lastTime = time
      await state.flushIfLarge()
    }
  }
  for (const [tenant, count] of counts) state.put(keys.streamCount(tenant), String(count))
  return lastTime
}

/** @throws not_found for an encrypted stream that has neither a key nor the mark of an erasure, or whose tenant has no key. */
function requireKey(
  state: StateStore,
  { tenant, stream, position, content }: RecordHead,
  stored: Buffer,
): void {
  if (state.get(keys.streamKeys(tenant, stream)) !== undefined) return
  const [body = ''] = stored.toString().split(' ', 1)
  if (textHash(Buffer.from(body, 'base64')) === content) return
  const message = `the keys lack that of the event at position ${position}; pass --keys with those of this backup or a later one, and keep keys.ndjson beside its folder keys`
  throw new CratonError('not_found', message)
}
