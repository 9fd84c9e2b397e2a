import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'

/** Bytes of all files below a directory; those that go meanwhile count for nothing. */
export async function directoryBytes(directory: string): Promise<number> {
  const names = await readdir(directory, { recursive: true }).catch(() => [])
  let bytes = 0
  for (const name of names) {
    const found = await stat(join(directory, name)).catch(() => null)
    if (found?.isFile() === true) bytes += found.size
  }
  return bytes
}
