import { createHash } from 'node:crypto'
import path from 'node:path'
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import { openArchive } from 'clustor/snapshot'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { version } from '../version.js'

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

export const catalogPrefix = 'backup:'
const manifestName = 'manifest.json'

/** Writes everything that the cluster agrees on, at one moment: agents with their code, states and mailboxes. */
export async function createBackup(
  host: Host,
  given: { readonly destination: string; readonly compress: boolean },
): Promise<BackupManifest> {
  const { index, digest, state, agents } = await readState(host)
  const id = freeId(host, new Date())
  const bytes = given.compress ? await promisify(gzip)(state, { level: 1 }) : state
  const manifest: BackupManifest = {
    id,
    type: 'full',
    created: new Date().toISOString(),
    version,
    index,
    digest,
    // A restore runs in another working directory than the node.
    destination: given.destination.startsWith('s3://')
      ? given.destination
      : path.resolve(given.destination),
    file: given.compress ? 'state.bin.gz' : 'state.bin',
    bytes: bytes.length,
    sha256: sha256(bytes),
    compressed: given.compress,
    agents,
  }
  const archive = await openArchive(manifest.destination)
  await archive.put(`${id}/${manifest.file}`, bytes)
  // The manifest is last: a backup without one is not whole.
  await archive.put(`${id}/${manifestName}`, Buffer.from(JSON.stringify(manifest, null, 2)))
  await host.proposals.settle({
    kind: 'set',
    at: Date.now(),
    key: `${catalogPrefix}${id}`,
    value: manifest,
  })
  return manifest
}

/** A linearizable read takes the state between two entries. */
async function readState(
  host: Host,
): Promise<{ index: number; digest: string; state: Buffer; agents: number }> {
  const taken = await host.partition.read(
    (machine, index) => {
      const chunks = machine.snapshot()
      return {
        index,
        digest: machine.digest(),
        first: chunks.next(),
        chunks,
        agents: machine.agents().length,
      }
    },
    { anywhere: true },
  )
  const first = await taken.first
  const parts: Uint8Array[] = first.done === true ? [] : [first.value]
  for await (const chunk of taken.chunks) parts.push(chunk)
  return { ...taken, state: Buffer.concat(parts) }
}

/** `backup-20240115-0200`, with a number behind when there are several of a minute. */
function freeId(host: Host, now: Date): string {
  const digits = now.toISOString().replace(/\D/g, '')
  const id = `backup-${digits.slice(0, 8)}-${digits.slice(8, 12)}`
  const isTaken = (candidate: string): boolean =>
    host.machine.settings.has(`${catalogPrefix}${candidate}`)
  let free = id
  for (let count = 2; isTaken(free); count += 1) free = `${id}-${count}`
  return free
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
  const manifest = JSON.parse((await read(manifestName)).toString()) as BackupManifest
  const bytes = await read(manifest.file)
  if (bytes.length !== manifest.bytes || sha256(bytes) !== manifest.sha256) {
    throw new CaxtonError(
      'ERR_BACKUP_DAMAGED',
      409,
      `${id} is damaged: ${manifest.file} has ${bytes.length} bytes and another hash than its manifest`,
      { help: 'take another backup' },
    )
  }
  return { manifest, state: manifest.compressed ? await promisify(gunzip)(bytes) : bytes }
}
