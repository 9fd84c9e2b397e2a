/** Serves the steps of the operation `statements` with which another node borrows the turn to write. */
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { TurnLender } from '../../database/turns/lender.js'
import { unpackPiece } from '../../database/turns/turn-messages.js'
import { encodeFailure, encodeResult } from '../../machine/codec/replies.js'
import { StorageFault } from '../../machine/storage/storage.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'

export type TurnStep = (
  lender: TurnLender,
  id: string,
  request: ControlMap,
) => Uint8Array | Promise<Uint8Array>

export const turnSteps = new Map<string, TurnStep>([
  ['take-turn', takeTurn],
  ['send-pages', receivePages],
  ['keep-turn', keepTurn],
  ['end-turn', endTurn],
])

/** A refusal is a reply, because the borrower goes on without a turn instead of asking again. */
async function takeTurn(lender: TurnLender, id: string, request: ControlMap): Promise<Uint8Array> {
  const borrower = readInteger(request, 'replica') as ReplicaId
  try {
    const { grant, token } = await lender.request({ id, borrower, readsCommitted: false })
    return encodeResult({ ...grant, token })
  } catch (error) {
    if (!(error instanceof ClustorError) || error.code === 'ERR_NOT_LEADER') throw error
    return encodeFailure(error.code, error.message)
  }
}

async function receivePages(
  lender: TurnLender,
  token: string,
  { data }: ControlMap,
): Promise<Uint8Array> {
  const turn = lender.find(token)
  if (turn === null) return encodeResult('unknown')
  try {
    const outcome = turn.receive(unpackPiece(data, turn.grant.bytesMax))
    if (typeof outcome === 'string') turn.end()
    return encodeResult(await outcome)
  } catch (error) {
    turn.end()
    if (error instanceof StorageFault) return encodeResult('lost')
    throw error
  }
}

function keepTurn(lender: TurnLender, token: string, { asksForWaiters }: ControlMap): Uint8Array {
  const turn = lender.find(token)
  turn?.keep()
  if (turn?.isOpen !== true) return encodeResult(false)
  return encodeResult(asksForWaiters === true && !turn.isAwaited ? 'uncontended' : true)
}

function endTurn(lender: TurnLender, token: string): Uint8Array {
  lender.find(token)?.end()
  return encodeResult(null)
}
