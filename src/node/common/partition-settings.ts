import type { Options } from '../../config/options.js'

const createdSegmentBytes = 16 * 1024 * 1024

/** Whether a partition is the node's own. */
export const isInternal = (partition: string): boolean => partition.startsWith('_')

/** The options of a node as they apply to one of its partitions. */
export function partitionSettings(
  options: Options,
  { name, isTenant }: { readonly name: string; readonly isTenant: boolean },
): Options {
  if (isInternal(name)) return { ...options, ...internal }
  if (!isTenant) return options
  // There may be thousands of them, so one costs next to nothing until it is used.
  const quiesceMs = options.leaseMs > 0 ? 0 : options.quiesceCreatedMs
  // Compaction frees only whole segments, and keeps a spare one.
  const segmentBytes = Math.min(
    options.segmentBytes,
    Math.max(createdSegmentBytes, 4 * options.payloadBytesMax),
  )
  // Only the steward promotes learners: it tells `_control` first.
  return { ...options, startSmall: true, segmentBytes, quiesceMs, promotionLagEntriesMax: 0 }
}

/** What the control plane decides is little, and the age of each copy is told by the heartbeats of its leader. */
const internal = {
  segmentBytes: 1024 * 1024,
  payloadBytesMax: 512 * 1024,
  ledgerBytesMax: 64 * 1024,
  quiesceMs: 0,
}
