import { randomUUID } from 'node:crypto'
import { readFile, readdir, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import { renameDurably } from '../store/durable.js'

const prefix = 'template-'

interface TemplateParts {
  /** The folder of the data directory's databases. */
  readonly projections: string
  /** The folder of craton's code, which may be read-only. */
  readonly codeFolder: string
  /** A hash of all that the archive depends on. */
  readonly version: string
  /** Runs `initdb`, and returns the archive. */
  readonly create: () => Promise<Uint8Array>
}

/** The files of an empty database, as a tar archive. `initdb` takes many seconds and a copy does not, so the data directory keeps the
 *  archive. So does the installation, for other data directories, where that is allowed. It holds no event. */
export class Template {
  readonly #parts: TemplateParts
  readonly #name: string
  #reading: Promise<Uint8Array> | null = null

  constructor(parts: TemplateParts) {
    this.#parts = parts
    this.#name = `${prefix}${parts.version.slice(0, 12)}.tar.gz`
  }

  /** Callers that overlap share one run of `initdb`, which goes on when their databases are ended. */
  read(): Promise<Uint8Array> {
    this.#reading ??= this.#readOrCreate().finally(() => {
      this.#reading = null
    })
    return this.#reading
  }

  async #readOrCreate(): Promise<Uint8Array> {
    const { projections, codeFolder, create } = this.#parts
    const kept = (await this.#readIn(projections)) ?? (await this.#readIn(codeFolder))
    if (kept !== null) return kept
    const archive = await create()
    const compressed = await promisify(gzip)(archive, { level: 1 })
    await this.#removeOthers()
    await this.#keepIn(projections, compressed)
    // Ignores errors, because the installation may be read-only.
    await this.#keepIn(codeFolder, compressed).catch(() => undefined)
    return archive
  }

  /** @returns null if the file is missing, or fails the checksum of gzip. */
  #readIn(folder: string): Promise<Uint8Array | null> {
    return readFile(path.join(folder, this.#name))
      .then((compressed) => promisify(gunzip)(compressed))
      .catch(() => null)
  }

  /** Removes the templates of other versions, and what a crash left of one. */
  async #removeOthers(): Promise<void> {
    const { projections } = this.#parts
    const names = (await readdir(projections)).filter((name) => name.startsWith(prefix))
    for (const name of names) await rm(path.join(projections, name), { force: true })
  }

  async #keepIn(folder: string, compressed: Uint8Array): Promise<void> {
    const file = path.join(folder, this.#name)
    const part = `${file}.${randomUUID()}`
    try {
      await writeFile(part, compressed)
      renameDurably(part, file)
    } finally {
      await rm(part, { force: true })
    }
  }
}
