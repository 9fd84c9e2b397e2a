/** One step of something that takes its time. */
export interface JobRow {
  readonly node: string
  readonly step: string
  readonly result: string
  /** The step did not reach its goal, and the command exits with 1. */
  readonly failed?: true
}

export const failedStep = (node: string, step: string, result: string): JobRow => ({
  node,
  step,
  result,
  failed: true,
})

export type Job = AsyncGenerator<JobRow, void, undefined>

/** How long a node may take to close for a standby. */
export const standbyTimeoutMs = 60_000

const pollMs = 200

/** Resolves when something holds. @returns false when it does not in time. */
export async function waitUntil(
  holds: () => boolean | Promise<boolean>,
  timeoutMs: number,
): Promise<boolean> {
  const end = performance.now() + timeoutMs
  for (;;) {
    if (await holds()) return true
    if (performance.now() > end) return false
    await new Promise((resolve) => setTimeout(resolve, pollMs))
  }
}
