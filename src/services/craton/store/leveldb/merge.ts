import type { ByteKey } from './block.js'
import type { Version } from './table-file.js'

interface Cursor {
  readonly versions: Iterator<Version>
  current: Version | undefined
}

/** The newest version of each key.
 *  @param sources the newest first. Each is sorted in the direction of the result, as `TableFile.scan` is. */
export function* mergeVersions(
  sources: readonly Iterable<Version>[],
  { isBackward }: { readonly isBackward: boolean },
): Generator<Version> {
  const cursors = sources.map((source): Cursor => {
    const versions = source[Symbol.iterator]()
    return { versions, current: nextOf(versions) }
  })
  for (;;) {
    const key = nextKey(cursors, { isBackward })
    if (key === undefined) return
    let newest: Version | undefined
    for (const cursor of cursors) {
      const isNewestSource = newest === undefined
      for (; cursor.current?.[0] === key; cursor.current = nextOf(cursor.versions))
        if (newest === undefined || (isNewestSource && isBackward)) newest = cursor.current
    }
    yield newest as Version
  }
}

const nextOf = (versions: Iterator<Version>): Version | undefined =>
  versions.next().value as Version | undefined

function nextKey(
  cursors: readonly Cursor[],
  { isBackward }: { readonly isBackward: boolean },
): ByteKey | undefined {
  let next: ByteKey | undefined
  for (const { current } of cursors) {
    if (current === undefined) continue
    const [key] = current
    if (next === undefined || (isBackward ? key > next : key < next)) next = key
  }
  return next
}
