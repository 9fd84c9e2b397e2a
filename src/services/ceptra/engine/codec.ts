import { createHash } from 'node:crypto'

import type { Partition, PartitionState } from './partition.js'

const format = 3

/** The state of a partition: a line of JSON, then the records of the ids that it knows. Numbers are written so that they read
 *  back as the same doubles, and maps in the order of their insertion, which the log decides: replicas with the same state write the
 *  same bytes. Later entries do not change the parts. */
export function encodeState(partition: Partition): Uint8Array[] {
  const parts: Uint8Array[] = []
  const state = mapRecords(partition.save(), (records) => {
    parts.push(records as Uint8Array)
    return (records as Uint8Array).length
  })
  return [Buffer.from(`${JSON.stringify({ format, ...state })}\n`), ...parts]
}

/** Replaces the state of a partition by what `encodeState` wrote, however it was cut into chunks. */
export function decodeState(partition: Partition, chunks: readonly Uint8Array[]): void {
  const bytes = Buffer.concat(chunks)
  let offset = bytes.indexOf('\n') + 1
  const saved = JSON.parse(bytes.toString('utf8', 0, offset)) as PartitionState & { format: number }
  if (saved.format !== format) {
    throw new Error(
      `the snapshot has format ${saved.format}; this version of ceptra reads ${format}`,
    )
  }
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
