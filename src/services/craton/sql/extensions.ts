import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { gunzipSync } from 'node:zlib'
import type { PGlite } from '@electric-sql/pglite'
import { citext } from '@electric-sql/pglite/contrib/citext'
import { pg_trgm } from '@electric-sql/pglite/contrib/pg_trgm'
import { pgcrypto } from '@electric-sql/pglite/contrib/pgcrypto'
import type { ParsedTarEntryWithData } from 'modern-tar'
import { unpackTar } from 'modern-tar'

/** What is used of Emscripten's file system, whose types PGlite does not ship. */
interface MemoryFiles {
  mkdirTree(directory: string): void
  writeFile(file: string, data: Uint8Array): void
}

let files: ParsedTarEntryWithData[] | undefined

/** Puts the files of the extensions where PostgreSQL loads them on first use. PGlite's own way compiles all of them at every start. */
export async function addExtensions(database: PGlite): Promise<void> {
  files ??= await readBundles(database)
  const { FS, WASM_PREFIX } = database.Module as { FS: MemoryFiles; WASM_PREFIX: string }
  for (const { header, data } of files) {
    if (header.type !== 'file' || data === undefined) continue
    const file = path.posix.join(WASM_PREFIX, header.name)
    FS.mkdirTree(path.posix.dirname(file))
    FS.writeFile(file, data)
  }
}

async function readBundles(database: PGlite): Promise<ParsedTarEntryWithData[]> {
  const found = []
  for (const extension of [citext, pg_trgm, pgcrypto]) {
    const { bundlePath } = await extension.setup(database, {})
    found.push(...(await unpackTar(gunzipSync(await readFile(bundlePath)))))
  }
  return found
}
