import { existsSync } from 'node:fs'
import { readFile, rename, stat } from 'node:fs/promises'
import path from 'node:path'
import { Readable } from 'node:stream'
import { openArchive } from 'clustor/snapshot'
import { replaceFile } from 'clustor/service'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { readRecords } from '../state/records.js'
import { readBackup, sha256 } from './backup-files.js'
import type { BackupManifest } from './backup-files.js'
import { catalogPrefix } from './backup.js'

const catalogName = 'backups.json'
const folderName = 'restore'
const partBytes = 1024 * 1024

/** Writes the catalog of backups beside the node's data: a restore needs it when no cluster runs. */
export async function saveCatalog(host: Host): Promise<void> {
  const catalog = [...host.machine.settings]
    .filter(([key]) => key.startsWith(catalogPrefix))
    .map(([, manifest]) => manifest)
  await replaceFile(path.join(host.directory, catalogName), JSON.stringify(catalog, null, 2), 0o644)
}

/** Finds, checks and lays a backup ready in a node's folder. It takes effect when the cluster starts. */
export async function prepareRestore(given: {
  readonly id: string
  readonly target: string
  readonly source?: string | undefined
}): Promise<BackupManifest> {
  const { id, target, source } = given
  const destination = source ?? (await lookUp(id, target))
  const { manifest, state } = await readBackup(destination, id)
  const folder = path.join(path.resolve(target), folderName)
  // An archive has a file as a whole or not at all: half of a state must never reach the log.
  await (await openArchive(folder)).put('state.bin', state)
  return manifest
}

async function lookUp(id: string, target: string): Promise<string> {
  const file = path.join(path.resolve(target), catalogName)
  const catalog = await readFile(file, 'utf8')
    .then((text) => JSON.parse(text) as BackupManifest[])
    .catch(() => [])
  const found = catalog.find((manifest) => manifest.id === id)
  if (found !== undefined) return found.destination
  throw new CaxtonError('ERR_NO_BACKUP', 404, `${file} knows no backup ${id}`, {
    help: 'name where it is: --source FOLDER or s3://…',
  })
}

export const awaitsRestore = (host: Host): boolean =>
  existsSync(path.join(host.directory, folderName, 'state.bin'))

/** Brings a state that was laid ready into the log, from where every node gets it.
 *  @returns whether there was one. */
export async function applyRestore(host: Host): Promise<boolean> {
  const folder = path.join(host.directory, folderName)
  const state = await readFile(path.join(folder, 'state.bin')).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  })
  if (state === null) return false
  await assertWhole(state, folder)
  const id = sha256(state)
  for (let offset = 0; offset < state.length; offset += partBytes) {
    const bytes = state.subarray(offset, offset + partBytes)
    await host.proposals.storeCode({ sha256: id, offset, totalBytes: state.length, bytes })
  }
  // The same backup may be restored again on purpose, but not because this node died before it had put the folder aside.
  const { mtimeMs } = await stat(path.join(folder, 'state.bin'))
  const answer = await host.proposals.settle({
    kind: 'restore',
    at: Date.now(),
    sha256: id,
    id: `${id} ${mtimeMs}`,
  })
  if (answer.kind !== 'done' || answer.count < 0) throw new Error('the state did not arrive')
  await rename(folder, `${folder}d-${Date.now()}`)
  host.events.tell('info', `Restored ${answer.count} agents from a backup`)
  return true
}

/** A state that was cut off after it was staged would stop every replica. */
async function assertWhole(state: Buffer, folder: string): Promise<void> {
  try {
    await Readable.from(readRecords(Readable.from([state]))).forEach(() => undefined)
  } catch (error) {
    const text = `the state in ${folder} is damaged: ${(error as Error).message}`
    throw new CaxtonError('ERR_BACKUP_DAMAGED', 409, text, {
      help: 'run `caxton backup restore` again',
    })
  }
}
