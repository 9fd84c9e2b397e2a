import type { Replica } from '../../replica/replica.js'

/** Of thousands of replicas, a task visits so many without a reason. */
const turnCount = 25

/** The running replicas that a periodic task looks after, each with that task's own notes. */
export class WatchedReplicas<Watched extends { readonly replica: Replica }> {
  readonly #byName = new Map<string, Watched>()
  /** Null until the task first asks for them. */
  #changed: Set<Watched> | null = null
  /** Those whose next change is awaited. */
  readonly #awaited = new WeakSet<Watched>()
  /** Those that are marked when a rest ends. */
  readonly #followed = new WeakSet<Watched>()
  /** The names that are left of the current rotation, the next one last. */
  #rotation: string[] = []
  #start: (() => void) | null

  /** @param start is called for the first replica, so that a node without any sets no timer. */
  constructor(start: () => void) {
    this.#start = start
  }

  /** Takes the place of an earlier replica of the same partition. */
  add(watched: Watched): void {
    this.#byName.set(watched.replica.name, watched)
    this.mark(watched)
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

  /** Those that are new or marked, or whose applied index, role or leader has changed since the last call, in that order of events.
   *  Its cost does not depend on the number of the others. */
  takeChanged(): Watched[] {
    const changed = [...(this.#changed ?? this.#byName.values())]
    this.#changed = new Set()
    return changed.filter((watched) => this.#follow(watched))
  }

  /** As `takeChanged`, with all that do not rest: a replica that is stuck changes nothing. */
  takeActive(): Watched[] {
    const active = this.takeChanged()
    for (const watched of active) {
      if (!watched.replica.activity.rests) this.mark(watched)
      if (!this.#followed.has(watched)) watched.replica.onRestEnd(() => this.mark(watched))
      this.#followed.add(watched)
    }
    return active
  }

  /** The next few in rotation, for what no event announces, such as damage to a file. */
  takeInTurn(): Watched[] {
    if (this.#byName.size <= turnCount) return this.running()
    const taken = new Set<Watched>()
    while (taken.size < Math.min(turnCount, this.#byName.size)) {
      if (this.#rotation.length === 0) this.#rotation = [...this.#byName.keys()].reverse()
      const name = this.#rotation.pop() ?? ''
      const watched = this.get(name)
      if (watched === undefined) this.#byName.delete(name)
      else taken.add(watched)
    }
    return [...taken]
  }

  /** Those of `takeInTurn` and of `takeActive`. It is empty only if none runs. */
  takeDue(): Watched[] {
    return [...new Set([...this.takeInTurn(), ...this.takeActive()])]
  }

  /** The next `takeChanged` returns it. */
  mark(watched: Watched): void {
    this.#changed?.add(watched)
  }

  /** Something has changed that concerns all replicas. */
  markAll(): void {
    for (const watched of this.#byName.values()) this.mark(watched)
  }

  /** @returns whether it is still watched. */
  #follow(watched: Watched): boolean {
    const { replica } = watched
    if (this.#byName.get(replica.name) !== watched) return false
    if (replica.isStopped) return !this.#byName.delete(replica.name)
    if (this.#awaited.has(watched)) return true
    const onChange = (): void => {
      this.#awaited.delete(watched)
      this.mark(watched)
    }
    this.#awaited.add(watched)
    replica.nextChange().then(onChange, onChange)
    return true
  }
}
