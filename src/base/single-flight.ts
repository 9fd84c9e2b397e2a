/** Lets all who call while `work` is in progress share its result. */
export function singleFlight<Result>(work: () => Promise<Result>): () => Promise<Result> {
  let running: Promise<Result> | null = null
  return () =>
    (running ??= work().finally(() => {
      running = null
    }))
}
