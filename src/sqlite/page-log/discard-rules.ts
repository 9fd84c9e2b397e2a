/** When a replica discards uncommitted pages. Other code only reports events to `PageLog`, which follows this table.
 *
 *  Pages that the log will never get are first invalidated, so that nothing builds on them. They are dropped later, because the log
 *  may be in the middle of applying the oldest layer, whose chunks this replica does not decode. */

export interface DiscardRule {
  /** What happens to the pages that this replica has written ahead of the log:
   *  - `keep`: they stay;
   *  - `invalidate`: they stay, and no call runs on them;
   *  - `drop`: they are freed, if there are any;
   *  - `drop-unless-applying`: the same, unless the log has begun to apply the oldest layer;
   *  - `reset`: they are freed, and the writing connection is closed even if there are none. */
  readonly own: 'keep' | 'invalidate' | 'drop' | 'drop-unless-applying' | 'reset'
  /** Whether the current connection guard ends even if no page is discarded. That undoes its open call. */
  readonly endsGuard: boolean
  /** Whether the chunks of another node's incomplete write are freed. */
  readonly dropsStaged: boolean
}

export const discardRules = {
  /** The leader has granted the write lock, or its holder has released it. */
  'lock-passed': { own: 'keep', endsGuard: true, dropsStaged: false },
  /** The write lock has returned from another node, which may have sent only some chunks of a write. */
  'remote-lock-ended': { own: 'keep', endsGuard: true, dropsStaged: true },
  /** A write will not take effect, for example because the leadership was lost before its last part. */
  'write-abandoned': { own: 'invalidate', endsGuard: true, dropsStaged: false },
  /** The same for the oldest layer. No other can take effect without it, and a full log may need their space to go on. */
  'oldest-write-abandoned': { own: 'drop', endsGuard: true, dropsStaged: false },
  /** The log has been applied beyond a write whose last chunk never came. */
  'chunks-abandoned': { own: 'keep', endsGuard: false, dropsStaged: true },
  /** The leader has applied its whole log, so nothing that is still uncommitted can commit. */
  'log-applied': { own: 'drop', endsGuard: true, dropsStaged: true },
  /** The same, while a task that has run on a thread waits to be logged. */
  'log-applied-during-task': { own: 'drop', endsGuard: false, dropsStaged: true },
  /** A follower has applied all entries before its write lock. Its layers commit only if a deposed leader has granted that. */
  'caught-up': { own: 'drop-unless-applying', endsGuard: false, dropsStaged: false },
  /** The log has brought a write that is not the oldest layer. */
  'other-write': { own: 'drop', endsGuard: true, dropsStaged: false },
  /** A statement log is about to write, which outdates the copy that a switch to pages has made. */
  'statement-write': { own: 'drop', endsGuard: false, dropsStaged: false },
  /** A switch between pages and statements begins, or has taken effect. */
  'log-switch': { own: 'reset', endsGuard: true, dropsStaged: false },
  closed: { own: 'reset', endsGuard: true, dropsStaged: true },
} as const satisfies Record<string, DiscardRule>

export type PageEvent = keyof typeof discardRules
