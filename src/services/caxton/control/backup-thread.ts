/** Writes and checks backups in a worker thread, since the node's thread also runs Raft. This file is both ends. */
import { on, once } from 'node:events'
import { parentPort, Worker, workerData } from 'node:worker_threads'
import type { MessagePort } from 'node:worker_threads'
import type { RelayedCode } from '../base/error-codes.js'
import { CaxtonError } from '../base/errors.js'
import { readBackup, writeBackup } from './backup-files.js'
import type { BackupManifest, BackupPlan } from './backup-files.js'

type Order =
  { readonly write: BackupPlan } | { readonly verify: Pick<BackupManifest, 'destination' | 'id'> }

type Outcome =
  | { readonly manifest: BackupManifest }
  | { readonly failure: Pick<CaxtonError, 'status' | 'message' | 'help'> & { code: RelayedCode } }

const role = 'caxton-backup'

/** @param state the bytes to write, if any. @param order is asked for when they have been read. */
export async function inBackupThread(
  state: AsyncIterable<Uint8Array> | readonly [],
  order: () => Order,
): Promise<BackupManifest> {
  const worker = new Worker(new URL(import.meta.url), { workerData: role })
  const send = async (): Promise<void> => {
    for await (const chunk of state) {
      // A chunk may be a view of a much larger buffer, all of which would be cloned.
      const own = new Uint8Array(chunk)
      worker.postMessage(own, [own.buffer])
    }
    worker.postMessage(order())
  }
  try {
    const [[outcome]] = await Promise.all([once(worker, 'message') as Promise<[Outcome]>, send()])
    if ('manifest' in outcome) return outcome.manifest
    const { code, status, message, help } = outcome.failure
    throw new CaxtonError(code, status, message, { help })
  } finally {
    await worker.terminate()
  }
}

async function serve(port: MessagePort): Promise<void> {
  const chunks: Uint8Array[] = []
  for await (const [given] of on(port, 'message') as AsyncIterable<[Uint8Array | Order]>) {
    if (given instanceof Uint8Array) chunks.push(given)
    else port.postMessage(await perform(given, Buffer.concat(chunks.splice(0))))
  }
}

async function perform(order: Order, state: Buffer): Promise<Outcome> {
  try {
    if ('write' in order) return { manifest: await writeBackup(order.write, state) }
    return { manifest: (await readBackup(order.verify.destination, order.verify.id)).manifest }
  } catch (error) {
    const {
      code = 'ERR_INTERNAL',
      message,
      help = null,
      retryable,
      status = retryable === true ? 503 : 500,
    } = error as Error & { code?: string; help?: string; retryable?: boolean; status?: number }
    return { failure: { code: code as RelayedCode, status, message, help } }
  }
}

if (workerData === role && parentPort !== null) await serve(parentPort)
