import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import path from 'node:path'

/** Copies what a kill would leave of a running node: its files at one moment, without what it holds in memory. It is synchronous, so
 *  a node in this process begins nothing meanwhile, and the writes of its other threads come to an end. */
export function copyAsKilled(directory: string, image: string): void {
  for (let copied = '', now = stampOf(directory); now !== copied; now = stampOf(directory)) {
    copied = now
    rmSync(image, { recursive: true, force: true })
    for (const file of filesIn(directory)) {
      const copy = path.join(image, path.relative(directory, file))
      mkdirSync(path.dirname(copy), { recursive: true })
      unlessDeleted(() => copyFileSync(file, copy))
    }
  }
}

const stampOf = (directory: string): string =>
  filesIn(directory)
    .map((file) => {
      const stats = statSync(file, { bigint: true, throwIfNoEntry: false })
      return [file, stats?.size, stats?.mtimeNs].join()
    })
    .join()

/** The files below a directory that have one of the texts. */
export const filesWith = (directory: string, texts: readonly (string | Buffer)[]): string[] =>
  filesIn(directory).filter((file) => {
    const bytes = unlessDeleted(() => readFileSync(file))
    return texts.some((text) => bytes?.includes(text))
  })

function filesIn(directory: string): string[] {
  const entries = unlessDeleted(() => readdirSync(directory, { withFileTypes: true })) ?? []
  return entries.flatMap((entry) => {
    const name = path.join(directory, entry.name)
    if (entry.isDirectory()) return filesIn(name)
    return entry.isFile() ? [name] : []
  })
}

function unlessDeleted<Value>(work: () => Value): Value | undefined {
  try {
    return work()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
