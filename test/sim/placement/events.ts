/** What a run with a control plane does beside the faults of its two partitions, and how often. */
const none = {
  partitionMoved: 0,
  nodeDrained: 0,
  copyDropped: 0,
  copyRestored: 0,
  hostCrashed: 0,
  keeperInterrupted: 0,
  controlLost: 0,
  electedWithoutControl: 0,
  frozen: 0,
  thawed: 0,
  settledAsWanted: 0,
}

export type EventCounts = typeof none

export const noEvents = (): EventCounts => ({ ...none })
