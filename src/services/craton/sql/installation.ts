// PostgreSQL's code and installed files, which the process loads once for all of its threads. A thread copies a file when PostgreSQL
// first uses it, so an idle database has few of them, and no database can change another's.
import { hash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { gunzipSync } from 'node:zlib'
import type { PGliteOptions } from '@electric-sql/pglite'
import { PGlite } from '@electric-sql/pglite'
import { unpackTar } from 'modern-tar'

/** TypeScript declares this only with the types of browsers. */
declare const WebAssembly: { readonly Module: new (code: Uint8Array) => object }

/** All bytes are in shared memory, and are only read. */
export interface Installation {
  /** A compiled module of WebAssembly. */
  readonly postgres: object
  /** The hash of its code. */
  readonly version: string
  /** PGlite's `pglite.data`: the files of PostgreSQL, one after the other. */
  readonly bundle: Uint8Array
  /** By path. PGlite's own way to add extensions compiles all of them at every start. */
  readonly extensionFiles: ReadonlyMap<string, Uint8Array>
}

/** A file or a directory of Emscripten's file system in memory, whose types PGlite does not ship. */
interface MemoryNode {
  contents?: Uint8Array | Record<string, MemoryNode> | null
  usedBytes?: number
}

interface MemoryFiles {
  mkdirTree(directory: string): void
  create(file: string): MemoryNode
  readonly root: MemoryNode
}

const extensions = ['citext', 'pg_trgm', 'pgcrypto']

export async function loadInstallation(): Promise<Installation> {
  const extensionFiles = new Map<string, Uint8Array>()
  for (const extension of extensions) {
    const entries = await unpackTar(gunzipSync(await readPackaged(`${extension}.tar.gz`)))
    for (const { header, data } of entries) {
      if (header.type === 'file' && data !== undefined)
        extensionFiles.set(path.posix.join(PGlite.paths.PG_ROOT, header.name), share(data))
    }
  }
  const bundle = share(await readPackaged('pglite.data'))
  const code = await readPackaged('pglite.wasm')
  return {
    postgres: new WebAssembly.Module(code),
    version: hash('sha256', code),
    bundle,
    extensionFiles,
  }
}

/** Starts PostgreSQL, with its extensions ready to be loaded. */
export async function startPGlite(
  { postgres, bundle, extensionFiles }: Installation,
  options: PGliteOptions,
): Promise<PGlite> {
  const { buffer: copy } = bundle.slice()
  const fsBundle = Object.assign(new Blob([]), { arrayBuffer: () => Promise.resolve(copy) })
  const database = await PGlite.create({ ...options, pgliteWasmModule: postgres, fsBundle })
  const { FS: files } = database.Module as { FS: MemoryFiles }
  for (const [node, { buffer, byteOffset, length }] of filesBelow(files.root)) {
    if (buffer === copy) copyOnUse(node, bundle.subarray(byteOffset, byteOffset + length))
  }
  // PGlite keeps a reference to the copy, so only a transfer frees it.
  structuredClone(copy, { transfer: [copy] })
  for (const [file, bytes] of extensionFiles) {
    files.mkdirTree(path.posix.dirname(file))
    copyOnUse(Object.assign(files.create(file), { usedBytes: bytes.length }), bytes)
  }
  return database
}

const readPackaged = (name: string): Promise<Buffer> =>
  readFile(new URL(name, import.meta.resolve('@electric-sql/pglite')))

function share(bytes: Uint8Array): Uint8Array {
  const shared = new Uint8Array(new SharedArrayBuffer(bytes.length))
  shared.set(bytes)
  return shared
}

function* filesBelow(node: MemoryNode): Generator<[MemoryNode, Uint8Array]> {
  const { contents } = node
  if (contents instanceof Uint8Array) yield [node, contents]
  else for (const child of Object.values(contents ?? {})) yield* filesBelow(child)
}

function copyOnUse(node: MemoryNode, shared: Uint8Array): void {
  let own: MemoryNode['contents']
  Object.defineProperty(node, 'contents', {
    get: () => (own === undefined ? (own = shared.slice()) : own),
    set: (contents: MemoryNode['contents']) => {
      own = contents
    },
  })
}
