/** Something that an operator would want to see as it happens. */
export interface Notice {
  readonly id: number
  readonly at: number
  readonly level: 'info' | 'warning'
  readonly text: string
}

const keptMax = 1_000

/** What happens to the cluster, as this node sees it: the latest notices, and those to come. */
export class EventBoard {
  readonly #kept: Notice[] = []
  readonly #listeners = new Set<(notice: Notice) => void>()
  #count = 0

  tell(level: Notice['level'], text: string): void {
    this.#count += 1
    const notice = { id: this.#count, at: Date.now(), level, text }
    this.#kept.push(notice)
    if (this.#kept.length > keptMax) this.#kept.shift()
    for (const listener of this.#listeners) listener(notice)
  }

  /** Notices after an id. */
  since(id: number): readonly Notice[] {
    return this.#kept.filter((notice) => notice.id > id)
  }

  /** @returns ends it. */
  listen(listener: (notice: Notice) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }
}
