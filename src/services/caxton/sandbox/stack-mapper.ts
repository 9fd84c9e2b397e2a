import { SourceMap } from 'node:module'
import type { SourceMapPayload } from 'node:module'

/** The place in a line of a QuickJS stack, such as `    at save (shop.js:1:105)`. */
const framePlace = /(?<=[( ])([\w.-]+):(\d+):(\d+)(?=\)?$)/gm

/** Replaces places in an agent's bundle by those in its author's files. It works on text that leaves the sandbox, so the agent's own
 *  `error.stack` does not change. */
export class StackMapper {
  readonly #bundleFile: string
  readonly #sourceMap: string
  /** A decoded map is many times as large as its text, and is needed only while turns fail. */
  #decoded: WeakRef<SourceMap> | undefined

  /** @param sourceMap JSON, or empty. */
  constructor(bundleFile: string, sourceMap: string) {
    this.#bundleFile = bundleFile
    // A slice would keep the whole script in memory.
    this.#sourceMap = structuredClone(sourceMap)
  }

  map(text: string): string {
    if (this.#sourceMap === '' || !text.includes('    at ')) return text
    return text.replace(framePlace, (place, file: string, line: string, column: string) =>
      file === this.#bundleFile ? (this.#find(Number(line), Number(column)) ?? place) : place,
    )
  }

  /** Stacks count lines and columns from 1, and source maps from 0. */
  #find(line: number, column: number): string | undefined {
    const entry = this.#decode()?.findEntry(line - 1, column - 1)
    if (entry === undefined || !('originalSource' in entry) || !entry.originalSource)
      return undefined
    return `${entry.originalSource}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
  }

  #decode(): SourceMap | undefined {
    try {
      const decoded =
        this.#decoded?.deref() ?? new SourceMap(JSON.parse(this.#sourceMap) as SourceMapPayload)
      this.#decoded = new WeakRef(decoded)
      return decoded
    } catch {
      // A malformed map must not hide the agent's own error.
      return undefined
    }
  }
}
