/** Serves the steps of the operation `statements` with which another node acquires and uses the write lock. */
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { LockGranter } from '../../database/write-lock/granter.js'
import { unpackChunk } from '../../database/write-lock/chunk-messages.js'
import { encodeFailure, encodeResult } from '../../machine/codec/replies.js'
import { StorageFault } from '../../machine/storage/storage.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'

export type LockStep = (
  granter: LockGranter,
  id: string,
  request: ControlMap,
) => Uint8Array | Promise<Uint8Array>

export const lockSteps = new Map<string, LockStep>([
  ['take-turn', acquireLock],
  ['send-pages', receivePages],
  ['keep-turn', keepLock],
  ['end-turn', releaseLock],
])

/** A refusal is a reply, because the follower goes on without the lock instead of asking again. */
async function acquireLock(
  granter: LockGranter,
  id: string,
  request: ControlMap,
): Promise<Uint8Array> {
  const remoteHolder = readInteger(request, 'replica') as ReplicaId
  try {
    const { start, token } = await granter.request({ id, remoteHolder, readsCommitted: false })
    return encodeResult({ ...start, token })
  } catch (error) {
    if (!(error instanceof ClustorError) || error.code === 'ERR_NOT_LEADER') throw error
    return encodeFailure(error.code, error.message)
  }
}

async function receivePages(
  granter: LockGranter,
  token: string,
  { data }: ControlMap,
): Promise<Uint8Array> {
  const grant = granter.find(token)
  if (grant === null) return encodeResult('unknown')
  try {
    const outcome = grant.receive(unpackChunk(data, grant.start.bytesMax))
    if (typeof outcome === 'string') grant.end()
    return encodeResult(await outcome)
  } catch (error) {
    grant.end()
    if (error instanceof StorageFault) return encodeResult('lost')
    throw error
  }
}

function keepLock(granter: LockGranter, token: string, { asksForWaiters }: ControlMap): Uint8Array {
  const grant = granter.find(token)
  grant?.keep()
  if (grant?.isOpen !== true) return encodeResult(false)
  return encodeResult(asksForWaiters === true && !grant.isAwaited ? 'uncontended' : true)
}

function releaseLock(granter: LockGranter, token: string): Uint8Array {
  granter.find(token)?.end()
  return encodeResult(null)
}
