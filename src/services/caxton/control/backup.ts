import path from 'node:path'
import type { Host } from '../host/host.js'
import { version } from '../version.js'
import type { BackupManifest } from './backup-files.js'
import { inBackupThread } from './backup-thread.js'

export const catalogPrefix = 'backup:'

/** Writes everything that the cluster agrees on, at one moment: agents with their code, states and mailboxes. */
export async function createBackup(
  host: Host,
  given: { readonly destination: string; readonly compress: boolean },
): Promise<BackupManifest> {
  // A linearizable read takes the state between two entries.
  const { view, index, agents } = await host.partition.read(
    (machine, at) => ({ view: machine.view(), index: at, agents: machine.residents.size }),
    { anywhere: true },
  )
  let digest = ''
  async function* state(): AsyncGenerator<Uint8Array> {
    digest = yield* view.chunks()
  }
  // A restore runs in another working directory than the node.
  const destination = given.destination.startsWith('s3://')
    ? given.destination
    : path.resolve(given.destination)
  const manifest = await inBackupThread(state(), () => ({
    write: {
      id: freeId(host, new Date()),
      type: 'full',
      created: new Date().toISOString(),
      version,
      index,
      digest,
      destination,
      compressed: given.compress,
      agents,
    },
  })).finally(() => view.close())
  await host.proposals.settle({
    kind: 'set',
    at: Date.now(),
    key: `${catalogPrefix}${manifest.id}`,
    value: manifest,
  })
  return manifest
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
