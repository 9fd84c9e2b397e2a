/** Tells everybody who waits that something happened. */
export class Signal {
  readonly #waiting = new Set<() => void>()

  notify(): void {
    for (const resume of this.#waiting) resume()
  }

  /** Resolves at the next `notify`, or after `limitMs`. Without a limit it resolves after a minute, and keeps no process alive. */
  next(limitMs?: number): Promise<void> {
    return new Promise((resolve) => {
      const resume = (): void => {
        clearTimeout(timer)
        this.#waiting.delete(resume)
        resolve()
      }
      const timer = setTimeout(resume, limitMs ?? 60_000)
      if (limitMs === undefined) timer.unref()
      this.#waiting.add(resume)
    })
  }
}
