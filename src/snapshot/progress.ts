/** How far long work on snapshots or a backup is. */
export interface Progress {
  /** `writing the snapshot` */
  readonly step: string
  /** What `done` and `total` count. */
  readonly unit: 'bytes' | 'entries'
  /** The amount completed in the current step, in `unit`. */
  readonly done: number
  /** Null when it is not known beforehand. */
  readonly total: number | null
}

/** What every call takes that may run for long. */
export interface LongWork {
  /** Called synchronously as each step of the work advances. */
  readonly onProgress?: ((progress: Progress) => void) | undefined
  /** Ends the call, which rejects with the reason. */
  readonly signal?: AbortSignal | undefined
}

/** Begins a step of the work. @returns what is to be told of each further piece that is done. */
export function countProgress(
  step: Omit<Progress, 'done'>,
  onProgress: LongWork['onProgress'],
): (more: number) => void {
  let done = 0
  return (more) => {
    done += more
    onProgress?.({ ...step, done })
  }
}
