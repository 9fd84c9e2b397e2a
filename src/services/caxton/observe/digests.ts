import type { StateView } from '../state/view.js'

const keptMax = 100

/** Digests of this node's state after the entries that asked for one. */
export class Digests {
  readonly #known = new Map<number, string>()
  readonly #waiting = new Set<() => void>()
  #working = Promise.resolve()

  /** Hashes in the background, one view at a time. */
  add(index: number, view: StateView): void {
    this.#working = this.#working
      .then(() => view.digest())
      .then((digest) => {
        this.#known.set(index, digest)
        const [oldest] = this.#known.keys()
        if (this.#known.size > keptMax && oldest !== undefined) this.#known.delete(oldest)
        for (const look of this.#waiting) look()
      })
      .catch((error: unknown) => console.error(`no digest of entry ${index}: ${String(error)}`))
  }

  /** @returns null when the entry is not applied in time. */
  at(index: number, timeoutMs: number): Promise<string | null> {
    const known = this.#known.get(index)
    if (known !== undefined) return Promise.resolve(known)
    return new Promise((resolve) => {
      const end = (digest: string | null): void => {
        clearTimeout(timer)
        this.#waiting.delete(look)
        resolve(digest)
      }
      const look = (): void => {
        const digest = this.#known.get(index)
        if (digest !== undefined) end(digest)
      }
      const timer = setTimeout(end, timeoutMs, null)
      this.#waiting.add(look)
    })
  }
}
