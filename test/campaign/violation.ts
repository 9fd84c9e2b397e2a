import { setTimeout as sleep } from 'node:timers/promises'

/** A broken guarantee. Unlike other errors, it is never retried. */
export class Violation extends Error {}

/** How long the cluster has to reach a goal. It allows for an overloaded machine. */
export const deadlineMs = 60_000

const retryMsMax = 1_000

/** Repeats an attempt until it returns without throwing.
 *  @throws Violation with the last error after `timeoutMs`; any Violation of the attempt at once. */
export async function eventually<Result>(
  goal: string,
  attempt: () => Result | Promise<Result>,
  timeoutMs = deadlineMs,
): Promise<Result> {
  const endMs = performance.now() + timeoutMs
  for (let retryMs = 100; ; retryMs = Math.min(2 * retryMs, retryMsMax)) {
    try {
      return await attempt()
    } catch (error) {
      if (error instanceof Violation) throw error
      if (performance.now() > endMs) {
        throw new Violation(`not within ${timeoutMs / 1_000} s: ${goal}: ${describeError(error)}`)
      }
    }
    await sleep(retryMs)
  }
}

/** Fails an attempt of `eventually`. */
export function expect(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new Error(problem)
}

/** The code of an error of any build; null if it has none. */
export const codeOf = (error: unknown): string | null =>
  error instanceof Error && 'code' in error ? String(error.code) : null

export function describeError(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error)
  const code = codeOf(error)
  return code === null ? message : `${message} (${code})`
}
