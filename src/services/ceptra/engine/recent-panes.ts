import { paneOf } from './panes.js'

export const recentPaneMs = 250
export const recentPaneCount = 48

/** How many events fell into each of the newest panes. Only the console reads it: it is no part of the replicated state. */
export class RecentPanes {
  readonly #slots = Array.from({ length: recentPaneCount }, () => ({ pane: -Infinity, count: 0 }))
  #last: { pane: number; count: number } | undefined

  add(timeMs: number): void {
    const pane = paneOf(timeMs, recentPaneMs)
    const slot = pane === this.#last?.pane ? this.#last : this.#slots.at(pane % recentPaneCount)
    if (slot === undefined || pane < slot.pane) return
    this.#last = slot
    slot.count = pane === slot.pane ? slot.count + 1 : 1
    slot.pane = pane
  }

  list(): { readonly pane: number; readonly count: number }[] {
    return this.#slots.filter(({ count }) => count > 0)
  }
}
