/** How long one index of the log has been behind another. */
export class Lag {
  /** Where the front was when the other was last found behind it, and when. */
  #waitsFor = 0
  #since = 0
  #isBehind = false

  get lagMs(): number {
    return this.#isBehind ? Math.round(performance.now() - this.#since) : 0
  }

  note(front: number, follower: number): void {
    if (this.#isBehind && follower < this.#waitsFor) return
    this.#isBehind = follower < front
    this.#waitsFor = front
    this.#since = performance.now()
  }
}
