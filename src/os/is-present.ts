import { accessSync } from 'node:fs'

/** As `existsSync`, which would take every file on a failing disk for a missing one. @throws what the file system says. */
export function isPresent(path: string): boolean {
  try {
    accessSync(path)
    return true
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR') return false
    throw error
  }
}
