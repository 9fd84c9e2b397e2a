import { createHash } from 'node:crypto'

import { readLongLists, writeJsonLines } from './json-lines.js'
import type { Partition, PartitionState } from './partition.js'

/** Format 3 has all its JSON in the first line, 4 has long lists in further lines, 5 may hold `ordered` versions, 6 versions
 *  with the flag `fleet`, 7 `isolated` ones, 8 those with `runs`, 9 those with `edits`, 10 those with `overlaps`, and
 *  11 `scaled` ones. */
const formats = [3, 4, 5, 6, 7, 8, 9, 10, 11]

/** The state of a partition: lines of JSON, then the records of the ids that it knows. Numbers are written so that they read
 *  back as the same doubles, and maps in the order of their insertion, which the log decides: replicas with the same state write the
 *  same bytes. Later entries do not change the parts. */
export function encodeState(partition: Partition): Uint8Array[] {
  const parts: Uint8Array[] = []
  const saved = partition.save()
  const state = mapRecords(saved, (records) => {
    parts.push(records as Uint8Array)
    return (records as Uint8Array).length
  })
  const format = formatOf(saved)
  if (format > 3) return [...writeJsonLines({ format, ...state }), ...parts]
  return [Buffer.from(`${JSON.stringify({ format, ...state })}\n`), ...parts]
}

/** The flag of a version proves that every node reads the format behind its gate. */
function formatOf({ active, staged, outbox }: PartitionState): number {
  const versions = [...active, ...staged.map(({ installed }) => installed)]
  const keepsOverflow = outbox.ledger?.records.some(([, record]) => record.keepsOverflow) === true
  if (versions.some(({ scaled }) => scaled) || keepsOverflow) return 11
  if (versions.some(({ overlaps }) => overlaps)) return 10
  if (versions.some(({ edits }) => edits) || outbox.ledger?.carried !== undefined) return 9
  if (versions.some(({ runs }) => runs)) return 8
  if (versions.some(({ isolated }) => isolated)) return 7
  if (versions.some(({ fleet }) => fleet)) return 6
  if (versions.some(({ ordered }) => ordered) || outbox.ledger !== undefined) return 5
  return versions.some(({ bounded }) => bounded) ? 4 : 3
}

/** Replaces the state of a partition by what `encodeState` wrote, however it was cut into chunks. */
export function decodeState(partition: Partition, chunks: readonly Uint8Array[]): void {
  const bytes = Buffer.concat(chunks)
  let offset = 0
  const nextLine = (): string => {
    const rest = bytes.subarray(offset)
    const length = rest.indexOf('\n')
    offset += length + 1
    return rest.toString('utf8', 0, length)
  }
  const saved = JSON.parse(nextLine()) as PartitionState & { format: number }
  if (!formats.includes(saved.format)) {
    throw new Error(
      `the snapshot has format ${saved.format}; this version of ceptra reads ${formats.join(', ')}`,
    )
  }
  if (saved.format > 3) readLongLists(saved, nextLine)
  const state = mapRecords(saved, (length) => {
    const start = offset
    offset += length as number
    return new Uint8Array(bytes.subarray(start, offset))
  })
  partition.load(state as PartitionState)
}

/** SHA-256 of the state: equal on replicas that are equal. */
export function digestOf(partition: Partition): string {
  const hash = createHash('sha256')
  for (const part of encodeState(partition)) hash.update(part)
  return hash.digest('hex')
}

/** Puts something else in the place of each generation's records, always in the same order: JSON holds their lengths. */
function mapRecords(state: PartitionState, replace: (records: unknown) => unknown): object {
  const dedup = state.intake.dedup.map((each) => ({ ...each, records: replace(each.records) }))
  return { ...state, intake: { ...state.intake, dedup } }
}
