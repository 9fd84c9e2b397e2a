import type { RecordHead } from '../core/record.js'
import { parseHead } from '../core/record.js'
import type { State } from '../core/state.js'
import { keys, readHead } from '../core/state.js'
import { leafHash } from '../core/tree.js'
import type { Segments } from './segments.js'
import { toRecords } from './segments.js'

interface LeafSources {
  readonly segments: Segments
  readonly state: State
}

/** The true leaf of a position. If the record and the stored leaf disagree, a third copy decides: each leaf is also in the next
 *  record of its stream, or else in the stream's head. */
export function recoverLeaf(sources: LeafSources, position: number, stored: Buffer): Buffer {
  const line = firstLine(sources.segments, position)
  const computed = leafHash(line)
  if (computed.equals(stored)) return stored
  const head = tryParse(line)
  const isConfirmed =
    head?.position === position && leafInChain(sources, head) === computed.toString('base64')
  return isConfirmed ? computed : stored
}

function leafInChain(
  { segments, state }: LeafSources,
  { tenant, stream, version }: RecordHead,
): string | null | undefined {
  const next = Number(state.get(keys.version(tenant, stream, version + 1)))
  if (next < segments.end.size) return tryParse(firstLine(segments, next))?.previous
  return readHead(state, tenant, stream)?.leaf
}

function firstLine(segments: Segments, position: number): string {
  const { segment, start, end } = segments.pageAt(position, 1)
  return toRecords(position, segments.readBytes(segment, start, end), 1)[0]?.head ?? ''
}

function tryParse(line: string): RecordHead | null {
  try {
    return parseHead(line)
  } catch {
    return null
  }
}
