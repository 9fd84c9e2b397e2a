/** What both ends of a pull have in common: docs/reference/peer-protocol.md, "Snapshot transfer". */
import type { ControlMap } from '../wire/control-codec.js'
import { bodyBytesMax } from '../wire/frame-types.js'
import type { FrameWriter } from '../wire/frame-writer.js'
import { assertBodyBytesMin } from '../wire/integers.js'

/** Gives pieces by their numbers, in any order, several at a time. */
export interface PieceSource {
  /** The bytes may be lent (os/lent-bytes.ts). @throws (by rejection) why there is no such piece; the pull ends with it. */
  piece(position: number): Promise<Uint8Array>
  /** Called when no further piece will be requested. */
  close(): void
}

/** Finds what another node wants to pull. */
export type PullHandler = (request: ControlMap) => Promise<PieceSource>

export interface PullHead {
  readonly type: number
  /** The number of the pull on its connection. */
  readonly pull: number
  readonly position: number
}

/** Type, three bytes for the pull, number of the piece. */
export const headBytes = 8
/** A piece travels in one frame. */
export const pieceBytesMax = bodyBytesMax - headBytes
export const pullNumberMax = 2 ** 24 - 1
/** The number of a pull that was requested in the hello, and ends with its connection. */
export const onlyPull = 0

/** @throws ERR_PROTOCOL */
export function readHead(body: Buffer): PullHead {
  assertBodyBytesMin(body, headBytes)
  return { type: body.readUInt8(0), pull: body.readUIntLE(1, 3), position: body.readUInt32LE(4) }
}

export function writeFrame(
  writer: FrameWriter,
  { type, pull, position = 0 }: Omit<PullHead, 'position'> & Partial<PullHead>,
  rest?: Uint8Array,
): void {
  const offset = writer.begin(headBytes, headBytes + (rest?.length ?? 0))
  writer.buffer.writeUInt8(type, offset)
  writer.buffer.writeUIntLE(pull, offset + 1, 3)
  writer.buffer.writeUInt32LE(position, offset + 4)
  if (rest !== undefined) writer.block(rest)
}
