// The ends of Parse and Bind messages: the types of a statement's parameters, and their values.
import { CratonError } from '../core/errors.js'

export interface Parameter {
  readonly isBinary: boolean
  readonly bytes: Buffer | null
}

export interface Binding {
  readonly parameters: readonly Parameter[]
  /** The formats of the result's columns, with their count. */
  readonly formats: Buffer
}

export const readTypes = (types: Buffer): number[] =>
  wellFormed(() =>
    Array.from({ length: types.readUInt16BE() }, (_, at) => types.readUInt32BE(2 + at * 4)),
  )

export const writeTypes = (types: readonly number[]): Buffer =>
  Buffer.concat([integer(types.length, 2), ...types.map((type) => integer(type, 4))])

export function readBinding(values: Buffer): Binding {
  return wellFormed(() => {
    const formatCount = values.readUInt16BE()
    let at = 4 + formatCount * 2
    const parameters = Array.from({ length: values.readUInt16BE(at - 2) }, (_, index) => {
      const length = values.readInt32BE(at)
      at += 4 + Math.max(0, length)
      const format =
        formatCount === 0 ? 0 : values.readUInt16BE(formatCount === 1 ? 2 : 2 + index * 2)
      return { isBinary: format === 1, bytes: length < 0 ? null : values.subarray(at - length, at) }
    })
    return { parameters, formats: values.subarray(at, at + 2 + values.readUInt16BE(at) * 2) }
  })
}

export function writeBinding({ parameters, formats }: Binding): Buffer {
  const count = integer(parameters.length, 2)
  return Buffer.concat([
    count,
    ...parameters.map(({ isBinary }) => integer(Number(isBinary), 2)),
    count,
    ...parameters.flatMap(({ bytes }) =>
      bytes === null ? Buffer.alloc(4, 0xff) : [integer(bytes.length, 4), bytes],
    ),
    formats,
  ])
}

function integer(value: number, length: number): Buffer {
  const bytes = Buffer.alloc(length)
  bytes.writeUIntBE(value, 0, length)
  return bytes
}

function wellFormed<Value>(read: () => Value): Value {
  try {
    return read()
  } catch {
    throw new CratonError(
      'invalid_request',
      'the parameters of a Parse or Bind message are cut short',
    )
  }
}
