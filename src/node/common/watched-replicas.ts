import type { Replica } from '../../replica/replica.js'

/** The running replicas that a periodic task looks after, each with that task's own notes. */
export class WatchedReplicas<Watched extends { readonly replica: Replica }> {
  readonly #byName = new Map<string, Watched>()
  #start: (() => void) | null

  /** @param start is called for the first replica, so that a node without any sets no timer. */
  constructor(start: () => void) {
    this.#start = start
  }

  /** Takes the place of an earlier replica of the same partition. */
  add(watched: Watched): void {
    this.#byName.set(watched.replica.name, watched)
    this.#start?.()
    this.#start = null
  }

  get(partition: string): Watched | undefined {
    const watched = this.#byName.get(partition)
    return watched?.replica.isStopped === false ? watched : undefined
  }

  /** Forgets those that have stopped. */
  running(): Watched[] {
    for (const { replica } of this.#byName.values()) {
      if (replica.isStopped) this.#byName.delete(replica.name)
    }
    return [...this.#byName.values()]
  }
}
