/** The files of a backup. These functions hash and copy a whole state at once, so a running node calls them through backup-thread.ts. */
import { createHash } from 'node:crypto'
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import { openArchive } from 'clustor/snapshot'
import { CaxtonError } from '../base/errors.js'

/** What is written beside a backup, and kept in the catalog. */
export interface BackupManifest {
  readonly id: string
  readonly type: 'full'
  readonly created: string
  readonly version: string
  /** The state is that after this entry of the log. */
  readonly index: number
  readonly digest: string
  readonly destination: string
  readonly file: string
  readonly bytes: number
  readonly sha256: string
  readonly compressed: boolean
  readonly agents: number
}

/** A manifest without what follows from the written file. */
export type BackupPlan = Omit<BackupManifest, 'file' | 'bytes' | 'sha256'>

const manifestName = 'manifest.json'

export async function writeBackup(plan: BackupPlan, state: Buffer): Promise<BackupManifest> {
  const bytes = plan.compressed ? await promisify(gzip)(state, { level: 1 }) : state
  const file = plan.compressed ? 'state.bin.gz' : 'state.bin'
  const manifest = { ...plan, file, bytes: bytes.length, sha256: sha256(bytes) }
  const archive = await openArchive(plan.destination)
  await archive.put(`${plan.id}/${file}`, bytes)
  // The manifest is last: a backup without one is not whole.
  await archive.put(`${plan.id}/${manifestName}`, Buffer.from(JSON.stringify(manifest, null, 2)))
  return manifest
}

export const sha256 = (bytes: Uint8Array): string =>
  createHash('sha256').update(bytes).digest('hex')

/** Reads a backup and checks it against its manifest.
 *  @throws ERR_BACKUP_DAMAGED with what does not fit. */
export async function readBackup(
  destination: string,
  id: string,
): Promise<{ manifest: BackupManifest; state: Buffer }> {
  const archive = await openArchive(destination)
  const read = async (name: string): Promise<Buffer> => {
    const found = await archive.get(`${id}/${name}`)
    if (found !== null) return found
    throw new CaxtonError('ERR_NO_BACKUP', 404, `there is no ${id}/${name} in ${destination}`, {
      help: 'a backup in a folder is on the node that took it; see `caxton backup list`',
    })
  }
  const manifest = parseManifest(id, await read(manifestName))
  const bytes = await read(manifest.file)
  if (bytes.length !== manifest.bytes || sha256(bytes) !== manifest.sha256) {
    throw damaged(
      id,
      `${manifest.file} has ${bytes.length} bytes and another hash than its manifest`,
    )
  }
  return { manifest, state: manifest.compressed ? await promisify(gunzip)(bytes) : bytes }
}

function parseManifest(id: string, bytes: Buffer): BackupManifest {
  try {
    return JSON.parse(bytes.toString()) as BackupManifest
  } catch {
    throw damaged(id, `${manifestName} is cut off or is not JSON`)
  }
}

const damaged = (id: string, what: string): CaxtonError =>
  new CaxtonError('ERR_BACKUP_DAMAGED', 409, `${id} is damaged: ${what}`, {
    help: 'take another backup',
  })
