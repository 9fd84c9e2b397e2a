import { ClustorError } from '../base/errors.js'
import type { PageCount, PageLink, ShownPage } from '../console/facts.js'
import type { PageFacts, QueryResult } from '../console/page-facts.js'

/** Makes a page of the console.
 *  @param about what a link on the page names; empty at first. */
export type ShowPage = (about: string) => PageFacts | Promise<PageFacts>

/** The input of the query box of a page. */
export interface PageQuestion {
  /** The `about` of the query box that was used, as the page set it. */
  readonly about: string
  /** The query as the user typed it. */
  readonly text: string
  /** As of which position; null for now. */
  readonly position: number | null
}

export interface PageRegistration extends PageLink {
  /** Answers the page's query box. Observers may ask, so it must change nothing. The message of a ClustorError is shown. */
  readonly query?: (question: PageQuestion) => Promise<QueryResult>
}

interface Page {
  readonly link: PageRegistration
  readonly show: ShowPage
  readonly open: (() => PageCount) | undefined
}

/** The pages that the program around a node adds to its console. */
export class ConsolePages {
  readonly #pages = new Map<string, Page>()

  /** @param link its name in the menu, and the key behind `g` that leads there.
   *  @param open what the menu counts beside the name, asked every second while the console is open.
   *  @throws ERR_INVALID_ARGUMENT when there is one of that name. */
  add(link: PageRegistration, show: ShowPage, open?: () => PageCount): void {
    if (this.#pages.has(link.name)) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `the console has a page ${link.name} already`)
    }
    this.#pages.set(link.name, { link, show, open })
  }

  /** The menu entries in the order they were added, each with its current count. */
  get links(): readonly ShownPage[] {
    return [...this.#pages.values()].map(({ link: { name, key }, open }) =>
      open === undefined ? { name, key } : { name, key, open: open() },
    )
  }

  /** @throws ERR_NOT_FOUND */
  async show(name: string, about: string): Promise<PageFacts> {
    const page = this.#pages.get(name)
    if (page === undefined) throw new ClustorError('ERR_NOT_FOUND', `there is no page ${name}`)
    return page.show(about)
  }

  /** @throws ERR_NOT_FOUND; what the page throws. */
  async query(name: string, question: PageQuestion): Promise<QueryResult> {
    const query = this.#pages.get(name)?.link.query
    if (query === undefined) {
      throw new ClustorError('ERR_NOT_FOUND', `there is no page ${name} that takes queries`)
    }
    return query(question)
  }
}
