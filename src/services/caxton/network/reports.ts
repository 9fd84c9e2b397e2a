import type { Peers } from './peers.js'

export type Query = Readonly<Record<string, string | undefined>>
type Report = (query: Query) => unknown

/** What all nodes say about one thing, and who says nothing. */
export interface Gathered<Row> {
  readonly rows: readonly (Row & { readonly node: string })[]
  readonly silent: readonly { readonly node: string; readonly reason: string }[]
}

/** Questions that every node answers for itself, and that any node asks all of them. */
export class Reports {
  readonly #reports = new Map<string, Report>()
  readonly #peers: Peers
  readonly #nodes: () => readonly string[]

  constructor(peers: Peers, nodes: () => readonly string[]) {
    this.#peers = peers
    this.#nodes = nodes
  }

  add(name: string, report: Report): void {
    this.#reports.set(name, report)
  }

  /** What this node answers: a row, or a list of them. */
  async own(name: string, query: Query): Promise<unknown[]> {
    const rows = await this.#reports.get(name)?.(query)
    return (Array.isArray(rows) ? (rows as unknown[]) : [rows]).filter((row) => row !== undefined)
  }

  async gather<Row>(
    name: string,
    query: Query = {},
    { timeoutMs = 5_000, only }: { timeoutMs?: number; only?: string } = {},
  ): Promise<Gathered<Row>> {
    const nodes = this.#nodes().filter((node) => only === undefined || node === only)
    const answers = await Promise.all(
      nodes.map(async (node) => {
        try {
          const found =
            node === this.#peers.self
              ? await this.own(name, query)
              : await this.#peers.call<unknown[]>(node, 'report', { name, query }, { timeoutMs })
          return { rows: found.map((row) => ({ node, ...(row as Row) })), silent: [] }
        } catch (error) {
          return { rows: [], silent: [{ node, reason: (error as Error).message }] }
        }
      }),
    )
    return {
      rows: answers.flatMap(({ rows }) => rows),
      silent: answers.flatMap(({ silent }) => silent),
    }
  }
}
