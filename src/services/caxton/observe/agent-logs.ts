/** A line that an agent wrote with `ctx.log`, or on its standard error. */
export interface LogLine {
  readonly at: number
  readonly agent: string
  readonly text: string
}

const linesMax = 500
const charactersMax = 2_000

/** The latest lines of the agents on this node. */
export class AgentLogs {
  readonly #lines = new Map<string, LogLine[]>()

  /** @param key of the instance that wrote them. */
  add(agent: string, texts: readonly string[], key?: string): void {
    if (texts.length === 0) return
    const at = Date.now()
    // A slice would keep the whole text alive.
    const lines = texts.map((text) => ({
      at,
      agent,
      text: structuredClone((key === undefined ? '' : `[${key}] `) + text.slice(0, charactersMax)),
    }))
    this.#lines.set(agent, [...(this.#lines.get(agent) ?? []), ...lines].slice(-linesMax))
  }

  of(agent: string): readonly LogLine[] {
    return this.#lines.get(agent) ?? []
  }
}
