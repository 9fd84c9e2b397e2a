import { mkdir, rm } from 'node:fs/promises'
import path from 'node:path'
import { Readable } from 'node:stream'

import { ApplyDeferred } from '../../apply/packed-methods.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { ClustorError, isError } from '../../base/errors.js'
import { asIndex, asTerm } from '../../base/ids.js'
import { decodeReply } from '../codec/replies.js'
import { encodeActivation } from '../entries/entries.js'
import { withNewestRules } from '../metadata/machine-code.js'
import type { Activation } from '../metadata/machine-code.js'
import { rulesOf } from '../storage/rules.js'
import { StorageFault } from '../storage/storage.js'
import { machineContext, placeOf } from '../storage/file-host.js'
import { TypedMachine } from './typed-machine.js'

/** Tries a migration without keeping it: on disk in a transaction that is rolled back, otherwise on a copy of the state.
 *  @param betweenBatches runs a function while no entry is applied.
 *  @returns why it failed, or null. @throws (by rejection) what `betweenBatches` throws; ERR_UNAVAILABLE if it should be repeated. */
export async function rehearseMigration(
  machine: TypedMachine,
  to: Activation,
  betweenBatches: <Value>(take: () => Promise<Value>) => Promise<Value>,
): Promise<Error | null> {
  const begin = async (): Promise<Uint8Array[] | null> => {
    if (!machine.state.isOnDisk) return await machine.state.encode()
    // Before the gate is open, a migration that would lose rows is kept out of the log too.
    for (const each of rulesOf(to).isolatesMigrations ? [to] : [withNewestRules(to), to]) {
      machine.state.rehearse(machine.migrationTo(each, entryOf(machine, each)))
    }
    return null
  }
  const chunks = await betweenBatches(() => begin().catch(asError))
  if (!Array.isArray(chunks)) return chunks
  return migrateCopy(machine, chunks, to).then(() => null, asError)
}

async function migrateCopy(
  { code, context }: TypedMachine,
  chunks: Uint8Array[],
  to: Activation,
): Promise<void> {
  const parent = code.newest.openDisk === null ? undefined : context && placeOf(context)
  const directory = parent && path.join(parent.directory, `rehearsal-${++serial}`)
  const remove = async (): Promise<void> => {
    if (directory !== undefined) await rm(directory, { recursive: true, force: true })
  }
  await remove()
  if (directory !== undefined) await mkdir(directory)
  // The copy is encrypted if the file would be. It needs no last checkpoint.
  const host = parent?.host && { ...parent.host, closeMs: 0 }
  const place = directory === undefined ? undefined : machineContext('', { directory, host })
  let copy: TypedMachine | undefined
  try {
    copy = new TypedMachine(code, place)
    await copy.restore(Readable.from(chunks.splice(0)))
    for (const reply of copy.apply([entryOf(copy, to)])) decodeReply(reply, 'migrate')
    await copy.state.encode()
  } finally {
    await copy?.close()
    await remove()
  }
}

/** The leader and a call of `replicate` may rehearse at the same time. */
let serial = 0

const entryOf = ({ activation: from }: TypedMachine, to: Activation): CommittedEntry => ({
  index: asIndex(1),
  term: asTerm(1),
  payload: encodeActivation({ from, to }),
})

/** A lock or a full disk is not the fault of the migration. */
function asError(error: unknown): Error {
  const mayPass =
    error instanceof StorageFault && !['failure', 'ids-exhausted'].includes(error.kind)
  if (mayPass || error instanceof ApplyDeferred) {
    throw new ClustorError('ERR_UNAVAILABLE', `the migration cannot run yet: ${error.message}`, {
      cause: error,
    })
  }
  return isError(error) ? error : new Error(String(error))
}
