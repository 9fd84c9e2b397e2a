/** What `decide` takes: what the errors of a log, a replica or its peers say about its data. */
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { LogCondition } from './decide.js'

/** Where a readable log ends. */
export interface LogEnd {
  readonly commitIndex: number
  readonly lastIndex: number
  /** Absent from an older version. */
  readonly lastTerm?: number | undefined
}

/** What is wrong with a log, or with the files of its machine. */
export interface Finding {
  readonly log: LogCondition
  readonly state?: 'damaged' | 'outvoted'
  readonly error: ClustorError
  /** Only a log of at least this epoch may take its place. */
  readonly epochMin?: number
  /** Its successor must have at least this incarnation. */
  readonly incarnationMin?: number
  /** The rest of the data directory is as old as this log. */
  readonly affectsDirectory?: boolean
  /** The voters that the leader knows. A replica that cannot apply entries misses changes of them. */
  readonly voters?: readonly ReplicaId[] | undefined
  readonly end?: LogEnd
}

/** Opening failed because of `mustExist`. */
export class MissingLogError extends ClustorError {
  constructor(path: string) {
    const message = `the log that this node had in ${path} is missing, and with it the replica's votes and entries`
    super('ERR_REPLICA_REPLACED', message, { fields: { path, isMissing: true } })
  }
}

export const abandoned = (partition: string, epochNow: number): Finding => ({
  log: 'abandoned',
  epochMin: epochNow,
  error: new ClustorError(
    'ERR_EPOCH_MISMATCH',
    `partition ${partition} was rolled back or recovered by force, and the log on this node is from before that`,
    { fields: { partition, epochNow } },
  ),
})
