import { randomInt } from 'node:crypto'

import type { PageQuery, RowPage } from './extended-queries.js'
import type { Rows } from './rows.js'

/** A view keeps every row alive that is overwritten while it exists. */
export const viewsMax = 64
export const viewIdleMs = 30_000

interface View {
  readonly rows: Rows
  readonly version: number
  readonly timer: NodeJS.Timeout
}

/** The moments that scans of several pages are reading. They exist on this replica only. */
export class Views {
  /** Ids are random, so that no other replica or process takes one for its own. */
  readonly #views = new Map<number, View>()

  /** The next page of a scan. @param rows the current ones, at `version`. */
  page({ range, limit, view: id }: PageQuery, rows: Rows, version: number): RowPage {
    const view = this.#views.get(id)
    const page = (view?.rows ?? rows).page(range, limit)
    const isLast = !page.more || page.rows.length >= limit
    if (id === 0) return { ...page, version, view: isLast ? 0 : this.#open(rows, version) }
    if (view === undefined) return { ...page, version: null, view: 0 }
    if (isLast) this.#drop(id)
    else view.timer.refresh()
    return { ...page, version: view.version, view: isLast ? 0 : id }
  }

  clear(): void {
    for (const id of this.#views.keys()) this.#drop(id)
  }

  #open(rows: Rows, version: number): number {
    if (this.#views.size >= viewsMax) return 0
    const id = randomInt(1, 2 ** 48)
    const timer = setTimeout(() => this.#drop(id), viewIdleMs).unref()
    this.#views.set(id, { rows: rows.copy(), version, timer })
    return id
  }

  #drop(id: number): void {
    const view = this.#views.get(id)
    clearTimeout(view?.timer)
    view?.rows.clear()
    this.#views.delete(id)
  }
}
