import { ClustorError } from '../../base/errors.js'
import { readUint64 } from '../../base/integers.js'

/** Reads a position. @throws ERR_PROTOCOL at 2^53 and above (architecture, "Numbers, not BigInt"). */
export function readPosition(bytes: Buffer, offset: number): number {
  const value = readUint64(bytes, offset)
  if (value > Number.MAX_SAFE_INTEGER) throw tooLarge(offset)
  return value
}

const tooLarge = (offset: number): ClustorError =>
  new ClustorError('ERR_PROTOCOL', `the integer at offset ${offset} is 2^53 or more`, {
    fields: { offset },
  })

/** @throws ERR_PROTOCOL unless a body has exactly this many bytes. */
export function assertBodyBytes(body: Buffer, expectedBytes: number): void {
  if (body.length !== expectedBytes) throw wrongLength(body, `${expectedBytes}`)
}

/** @throws ERR_PROTOCOL when a body has fewer bytes. */
export function assertBodyBytesMin(body: Buffer, minBytes: number): void {
  if (body.length < minBytes) throw wrongLength(body, `at least ${minBytes}`)
}

const wrongLength = (body: Buffer, wanted: string): ClustorError =>
  new ClustorError(
    'ERR_PROTOCOL',
    `a body of type ${body[0] ?? 'none'} has ${body.length} bytes instead of ${wanted}`,
    { fields: { type: body[0], bodyBytes: body.length } },
  )
