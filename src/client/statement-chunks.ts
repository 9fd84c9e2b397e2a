/** Sends statements that exceed a frame (docs/reference/client-protocol.md). */
import { randomUUID } from 'node:crypto'

import { ClustorError } from '../base/errors.js'
import type { ReplyPage } from '../machine/entries/sql-partition.js'
import type { ControlMap } from '../transport/wire/control-codec.js'

/** Leaves room for the other fields in a frame of 4 MiB. */
export const chunkBytesMax = 3 * 1024 * 1024
/** The chunks are lost with their leader, and used up by a request whose reply is lost. */
const attemptsMax = 3

type Send = (request: ControlMap) => Promise<ReplyPage>

export async function sendInChunks(
  request: ControlMap,
  data: Uint8Array,
  send: Send,
): Promise<ReplyPage> {
  for (let attempt = 1; ; attempt++) {
    const id = randomUUID()
    try {
      let offset = 0
      for (; data.length - offset > chunkBytesMax; offset += chunkBytesMax) {
        const chunk = data.subarray(offset, offset + chunkBytesMax)
        await send({ step: 'chunk', id, offset, data: chunk }).catch(explainOldLeader)
      }
      return await send({ ...request, chunks: id, offset, data: data.subarray(offset) })
    } catch (error) {
      const areLost = error instanceof ClustorError && error.code === 'ERR_NOT_FOUND'
      if (!areLost || attempt === attemptsMax) throw error
    }
  }
}

function explainOldLeader(cause: unknown): never {
  const code = cause instanceof ClustorError ? cause.code : null
  if (code !== 'ERR_GATE_CLOSED' && code !== 'ERR_INVALID_ARGUMENT') throw cause
  const message = `the statements and their parameters exceed ${chunkBytesMax} bytes; send them in parts, or upgrade every node and run clustor upgrade finalize`
  throw new ClustorError('ERR_TOO_LARGE', message, { cause })
}
