/** Tells everybody who waits that something happened. */
export class Signal {
  readonly #waiting = new Set<() => void>()

  notify(): void {
    for (const resume of this.#waiting) resume()
  }

  /** Resolves at the next `notify`, or after `limitMs`. */
  next(limitMs = 60_000): Promise<void> {
    return new Promise((resolve) => {
      const resume = (): void => {
        clearTimeout(timer)
        this.#waiting.delete(resume)
        resolve()
      }
      const timer = setTimeout(resume, limitMs)
      this.#waiting.add(resume)
    })
  }
}
