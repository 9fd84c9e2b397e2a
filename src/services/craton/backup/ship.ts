/** One round of a continuous backup. It keeps nothing between rounds: the destination's manifest says what is missing. */
import { statSync } from 'node:fs'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import { incrementalBackupsGate } from '../server/cluster/gates.js'
import { segmentName } from '../store/segments.js'
import { readTree, treeDirectory } from '../store/tree-files.js'
import { concatEntries, formatEntries } from './entries.js'
import { shipAllKeys, shipIncrement } from './increment.js'
import type { BackupManifest, BackupSegment } from './manifest.js'
import {
  formatManifest,
  manifestName,
  manifestOf,
  numberOf,
  parseManifest,
  stateName,
} from './manifest.js'
import { Measure, requireRoot } from './measure.js'
import { findMissingFiles } from './missing-files.js'
import { stateAt } from './rewind.js'
import type { SourceState } from './source.js'
import { readSource, readState } from './source.js'
import type { BackupStore } from './stores.js'
import { getText, readChunks } from './stores.js'

/** What the destination has after a round. */
export interface Shipped {
  readonly position: number
  readonly segmentCount: number
  /** The files that it had lost, or had only in part, before the round. */
  readonly missing: readonly string[]
}

/** Ships the complete segments that the destination lacks, and the state of their end.
 *  @param options.checksFiles also ships again what the destination has lost.
 *  @throws already_exists when the destination holds records that this log lacks. */
export async function ship(
  dataDirectory: string,
  store: BackupStore,
  { checksFiles = false } = {},
): Promise<Shipped> {
  const log = path.join(dataDirectory, 'log')
  const found = await readManifest(store)
  const start = await readSource(dataDirectory)
  const { measure: resumed, shippedCount } = await resume(start, found)
  const missing =
    checksFiles && found !== null
      ? await findMissingFiles(store, found, { source: start, segmentCount: shippedCount })
      : []
  // An incomplete backup starts over, but keeps the segments that it still has.
  const previous = missing.length === 0 ? found : null
  const measure = previous === null ? new Measure() : resumed
  const since = measure.size
  const put = (name: string): Promise<void> => {
    const file = path.join(log, name)
    return store.put(`log/${name}`, readChunks(file), statSync(file).mode)
  }
  const added: BackupSegment[] = []
  for (
    let segment = previous === null ? 0 : shippedCount;
    segment < start.sealedCount;
    segment += 1
  ) {
    added.push(measure.segment(log, segmentName(segment)))
    if (segment >= shippedCount) await put(segmentName(segment))
  }
  const { size, root } = measure
  const isContinued = previous?.increment !== undefined
  const source = await readSource(dataDirectory, size, isContinued ? since : undefined)
  if (source.identity.log_key !== start.identity.log_key)
    throw new CratonError('unavailable', 'the log was recovered while it was being shipped')
  await requireRoot(dataDirectory, size, root)
  // The manifest already names these segments, so they are written only after the tree has confirmed them.
  for (const name of missing.filter((each) => each.startsWith('log/')))
    await put(path.basename(name))
  const { state, cursors } = stateAt(source, size)
  const segments = isContinued ? added : [...(previous?.segments ?? []), ...added]
  const manifest = manifestOf(source.identity, size, { root, segments, cursors })
  if (
    found?.increment !== undefined ||
    source.identity.gates?.includes(incrementalBackupsGate) === true
  ) {
    await shipIncrement({ store, source, manifest, state, previous: isContinued ? previous : null })
  } else {
    // The node may still be rolled back to a release that restores only this format.
    const ids = readState(dataDirectory, { part: 'ids', from: size })
    await shipAllKeys(store, source, size)
    await store.put(stateName, formatEntries(concatEntries([state], ids)))
    await store.put(manifestName, [formatManifest(manifest)])
  }
  return { position: size - 1, segmentCount: start.sealedCount, missing }
}

/** Only the manifest tells whose backup this is, so a damaged one is not overwritten. */
async function readManifest(store: BackupStore): Promise<BackupManifest | null> {
  const text = await getText(store, manifestName)
  try {
    return text === null ? null : parseManifest(text, manifestName)
  } catch (error) {
    if (!(error instanceof CratonError) || error.code !== 'log_damaged') throw error
    const message = `${error.message}, so the backup cannot be restored; if it is that of this log, delete the file to ship everything again`
    throw new CratonError('log_damaged', message)
  }
}

/** The node's tree shows whether the shipped records are its own, so they are not read again. */
async function resume(
  source: SourceState,
  previous: BackupManifest | null,
): Promise<{ readonly measure: Measure; readonly shippedCount: number }> {
  const last = previous?.increment?.last_segment ?? previous?.segments.at(-1)
  if (previous === null || last === undefined) return { measure: new Measure(), shippedCount: 0 }
  const log = path.join(source.dataDirectory, 'log')
  const shippedCount = numberOf(last.name) + 1
  const isCovered = shippedCount <= source.sealedCount && previous.position < source.size
  if (isCovered && statSync(path.join(log, last.name)).size === last.bytes) {
    const tree = await readTree(path.join(log, treeDirectory), previous.position + 1)
    const measure = new Measure(tree, shippedCount)
    if (measure.root === previous.root) return { measure, shippedCount }
  }
  const message = `${last.name} at the destination is not that of this node, and was left as it is: this is another log, a restored or a damaged one; verify it, and name a new destination`
  throw new CratonError('already_exists', message)
}
