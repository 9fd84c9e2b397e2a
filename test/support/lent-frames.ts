/** What a simulated network does with the frames of an append, in place of two sockets. */
import { assertOwned, lendJoined } from '../../src/os/lent-bytes.js'
import type { PeerMessage } from '../../src/transport/wire/message-codec.js'

/** The message with a copy of its frames, which stays valid. */
export function copied(sent: PeerMessage): PeerMessage {
  if (sent.frames === null) return sent
  assertOwned(sent.frames)
  return { ...sent, frames: Buffer.from(sent.frames) }
}

/** A receiver that gets lent frames, which are overwritten unless it holds them. */
export const lendingTo =
  (receive: (message: PeerMessage) => void) =>
  (arrived: PeerMessage): void =>
    receive(
      arrived.frames === null ? arrived : { ...arrived, frames: lendJoined([arrived.frames]) },
    )
