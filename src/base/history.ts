/** Identifies one history of a partition. A log index has meaning only within its history. */
export interface PartitionHistory {
  /** Null in a cluster that has no id yet. An upgraded cluster gets one while it runs, which starts no new history. */
  readonly clusterId: string | null
  /** Distinguishes partitions that had the same name at different times; 0 for one that a program opens itself. */
  readonly created: number
  /** Raised by a rollback, restore or forced recovery; 0 while an empty replica has not heard from its partition. */
  readonly epoch: number
}
