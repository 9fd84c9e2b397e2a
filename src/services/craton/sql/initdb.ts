// The thread that creates an empty database in memory, and sends its files as a tar archive.
import { parentPort, workerData } from 'node:worker_threads'
import { PGlite } from '@electric-sql/pglite'
import { packTar } from 'modern-tar'
import type { TarEntry } from 'modern-tar'
import { startParams } from './embedded.js'
import { embeddedSetupSql } from './embedded-setup.js'
import type { Installation } from './installation.js'

/** What is used of Emscripten's file system, whose types PGlite does not ship. */
interface MemoryFiles {
  readdir(directory: string): string[]
  readFile(file: string): Uint8Array
  stat(file: string): { mode: number }
  isDir(mode: number): boolean
}

const database = await PGlite.create({
  pgliteWasmModule: (workerData as Installation).postgres,
  startParams: startParams(),
  initDbStartParams: ['--wal-segsize=1'],
})
const { FS: files } = database.Module as { FS: MemoryFiles }
const { rows: unused } = await database.query<{ folder: string }>(
  `SELECT 'base/' || oid AS folder FROM pg_database WHERE datistemplate`,
)
await database.exec(embeddedSetupSql)
await database.close()
parentPort?.postMessage(await packTar(entriesBelow('')))

/** @param folder is empty, or ends in a slash. */
function entriesBelow(folder: string): TarEntry[] {
  const names = files.readdir(`${PGlite.paths.PGDATA}/${folder}`)
  return names.flatMap((entry): TarEntry[] => {
    const name = folder + entry
    if (entry === '.' || entry === '..' || unused.some((row) => row.folder === name)) return []
    const file = `${PGlite.paths.PGDATA}/${name}`
    if (files.isDir(files.stat(file).mode))
      return [{ header: { name, size: 0, type: 'directory' } }, ...entriesBelow(`${name}/`)]
    const body = files.readFile(file)
    return [{ header: { name, size: body.length, type: 'file' }, body }]
  })
}
