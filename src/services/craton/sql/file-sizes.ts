/** The sizes that a database's files have at least. PostgreSQL's checksums do not cover the length of a file, so it would take a table
 *  that has lost its end for a smaller one.
 *
 *  The file `sizes` has a line `BYTES NAME` for each, where a later line replaces an earlier one. A line is added after a file has
 *  grown, and before it shrinks, so the list also holds for a database that was killed. The first line counts the lines that were written
 *  with it, so that a list which was cut itself does not pass for a short one. */
import { appendFileSync, existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { MovingDirectory } from './moving-directory.js'

export const sizesName = 'sizes'
/** The list is written anew when it has got so many lines. */
const addedLinesMax = 5000

/** Tables, indexes, the states of transactions, and the WAL. PostgreSQL renames none of them. */
const watchedName = /^((base\/\d+|global)\/\d+(\.\d+)?|pg_(xact|wal)\/[0-9A-F]+)$/

/** @param present the size of each file below `data`, on the disk. @returns which file is too short; null if none is. */
export function findCutFile(
  directory: string,
  present: ReadonlyMap<string, number>,
): string | null {
  const file = path.join(directory, sizesName)
  if (!existsSync(file)) return null
  const [count, ...lines] = readFileSync(file, 'utf8').split('\n').slice(0, -1)
  if (!(Number(count) <= lines.length)) return `${sizesName} has lost its end`
  const listed = new Map(lines.map((line) => line.split(' ').reverse() as [string, string]))
  for (const [name, bytes] of listed) {
    const problem = describeCut(name, present.get(name) ?? 0, Number(bytes))
    if (problem !== null) return problem
  }
  return null
}

const describeCut = (name: string, bytes: number, bytesMin: number): string | null =>
  bytes >= bytesMin ? null : `data/${name} has ${bytes} bytes, but ${bytesMin} were written`

/** Follows the files of an open database. Names are relative to `data`, and sizes are those on the disk. */
export class FileSizes {
  readonly #home: Pick<MovingDirectory, 'use'>
  readonly #onCut: (problem: string) => never
  readonly #bytes: Map<string, number>
  /** The files that are larger than the list says. */
  readonly #grown = new Set<string>()
  #addedLines = 0

  /** @param onCut hears of a file that has lost its end. */
  constructor(
    home: Pick<MovingDirectory, 'use'>,
    present: ReadonlyMap<string, number>,
    onCut: (problem: string) => never,
  ) {
    this.#home = home
    this.#onCut = onCut
    this.#bytes = new Map([...present].filter(([name]) => watchedName.test(name)))
  }

  /** Calls `onCut` if a file is shorter than it was. */
  check(name: string, bytes: number): void {
    const problem = describeCut(name, bytes, this.#bytes.get(name) ?? 0)
    if (problem !== null) this.#onCut(problem)
  }

  /** To be called after a write that ends at `bytes`. */
  grow(name: string, bytes: number): void {
    if (bytes <= (this.#bytes.get(name) ?? 0) || !watchedName.test(name)) return
    this.#bytes.set(name, bytes)
    this.#grown.add(name)
  }

  /** To be called before a file is cut or removed. */
  shrink(name: string, bytes: number): void {
    if (bytes >= (this.#bytes.get(name) ?? 0)) return
    if (bytes === 0) this.#bytes.delete(name)
    else this.#bytes.set(name, bytes)
    this.#add([name])
  }

  /** Lists what has grown since the last call. */
  saveGrowth(): void {
    if (this.#addedLines > addedLinesMax) this.saveAll()
    else if (this.#grown.size > 0) this.#add([...this.#grown])
    this.#grown.clear()
  }

  /** Leaves a list with one line for each file. */
  close(): void {
    if (this.#addedLines > 0 || this.#grown.size > 0) this.saveAll()
  }

  saveAll(): void {
    this.#home.use((directory) => {
      const file = path.join(directory, sizesName)
      const names = [...this.#bytes.keys()]
      writeFileSync(`${file}.part`, `${names.length}\n${this.#linesOf(names)}`)
      renameSync(`${file}.part`, file)
    })
    this.#addedLines = 0
  }

  #add(names: readonly string[]): void {
    this.#home.use((directory) => {
      appendFileSync(path.join(directory, sizesName), this.#linesOf(names))
    })
    this.#addedLines += names.length
  }

  #linesOf(names: readonly string[]): string {
    return names.map((name) => `${this.#bytes.get(name) ?? 0} ${name}\n`).join('')
  }
}
