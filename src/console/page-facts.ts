/** A page that a product adds to the console: plain data. The console draws it as it draws its own. */
import type { Picture } from './picture.js'

export interface PageFacts {
  /** The headline: how it is. */
  readonly state: string
  /** A problem, shown after it. */
  readonly wrong?: string
  /** Or something quieter. */
  readonly note?: string
  /** Over the whole width. */
  readonly wide?: readonly SectionFacts[]
  /** The sections of the main column. Default: none. */
  readonly broad?: readonly SectionFacts[]
  /** The sections of the side column. Default: none. */
  readonly narrow?: readonly SectionFacts[]
  /** Whether both columns are as wide. */
  readonly isEven?: boolean
}

/** What stands under one title; each part that is there is drawn, in this order. */
export interface SectionFacts {
  /** The section's heading, as plain text. */
  readonly title: string
  /** Short text shown beside the heading. */
  readonly aside?: string
  /** A quiet sentence. */
  readonly note?: string
  /** A chart of horizontal tracks on a shared axis. */
  readonly picture?: Picture
  /** A list of things that need attention, such as alerts. */
  readonly items?: readonly ItemFacts[]
  /** Plain text in its own lines. */
  readonly text?: string
  /** An inclusion proof that the browser verifies. */
  readonly receipt?: ReceiptFacts
  /** A query box, answered by the `query` function that the page was registered with. */
  readonly query?: QueryFacts
  /** A table, shown after the query box and before `facts`. */
  readonly table?: TableFacts
  /** Pairs of a label and a value, shown as a definition list. */
  readonly facts?: readonly (readonly [name: string, value: CellFacts])[]
  /** Something to type. */
  readonly command?: string
}

/** Something that wants attention, drawn like a reason. */
export interface ItemFacts {
  /** The item's main text, which may be a link. */
  readonly says: CellFacts
  /** Secondary text, shown smaller after the main text. */
  readonly note?: string
  /** A shell command, shown with the item for the user to copy. */
  readonly command?: string
  /** True draws the item as resolved. Default: false. */
  readonly isOver?: boolean
  /** The one that the rest of the page is about. */
  readonly isCurrent?: boolean
}

/** A box for questions, which go to the `query` of the page's registration. */
export interface QueryFacts {
  /** Comes back with every question. */
  readonly about: string
  /** What the box holds at first. */
  readonly example: string
  /** Whether the example is run without being asked for. */
  readonly isCheap: boolean
  /** The end of the slider that chooses an earlier state. */
  readonly lastPosition: number
}

export interface QueryResult {
  /** The result rows, shown below the query box. */
  readonly table: TableFacts
  /** Such as `4 rows in 3.1 ms`. */
  readonly summary: string
}

export interface TableFacts {
  /** Columns of numbers begin with `#`, which is not shown. */
  readonly head: readonly string[]
  /** Shown in the given order. */
  readonly rows: readonly RowFacts[]
  /** Whether there is a field that shows only the rows with a text. */
  readonly isFiltered?: boolean
}

export interface RowFacts {
  /** One cell for each column, in the order of the table's `head`. */
  readonly cells: readonly CellFacts[]
  /** The one that the rest of the page is about. */
  readonly isCurrent?: boolean
}

export type CellFacts = string | LinkFacts | GaugeFacts

/** A bar that runs towards a limit. */
export interface GaugeFacts {
  /** 1 at the limit, from where it is drawn as wrong. */
  readonly share: number
  /** The same in words, for those who do not see it. */
  readonly text: string
}

/** A text that leads somewhere, or that says what is wrong. */
export interface LinkFacts {
  /** The visible label; it is a link only if `about` is set. */
  readonly text: string
  /** What the page is about after a click. */
  readonly about?: string
  /** True marks the text as a problem; ignored if `about` is set. */
  readonly isWrong?: boolean
  /** True lets a long text break into lines; ignored if `about` is set. */
  readonly wraps?: boolean
  /** A second line below the text. */
  readonly detail?: { readonly text: string; readonly isWrong?: boolean }
}

/** A receipt (C2SP tlog-proof) of a text in a log that is a tree: the browser checks it itself. */
export interface ReceiptFacts {
  /** The proof, in the C2SP tlog-proof text format. */
  readonly receipt: string
  /** The public key, as C2SP signed-note writes it. */
  readonly verifier: string
  /** What the leaf's `content` is the hash of, with the salt before it. */
  readonly text: string
}
