const memorySection = 5
const pageBytes = 64 * 1024
const headBytes = 8

/** Writes the largest memory that it may have into a module, so that its own `memory.grow` is refused beyond that.
 *  @throws when it wants more from the start, or brings no memory of its own. */
export function limitMemory(code: Buffer, memoryBytes: number): Buffer {
  const pagesMax = Math.floor(memoryBytes / pageBytes)
  for (let offset = headBytes; offset < code.length;) {
    const id = code[offset]
    const [contentBytes, start] = readNumber(code, offset + 1)
    if (id === memorySection) {
      const section = limited(code.subarray(start, start + contentBytes), pagesMax)
      return Buffer.concat([code.subarray(0, offset), section, code.subarray(start + contentBytes)])
    }
    offset = start + contentBytes
  }
  throw new Error('the module has no memory of its own')
}

/** A section with one memory: a flag whether it has a maximum, then its first and its most pages. */
function limited(content: Buffer, pagesMax: number): Buffer {
  if (content[0] !== 1 || (content[1] ?? 0) > 1)
    throw new Error('it must have one memory, of 32 bits and not shared')
  const [initial, afterInitial] = readNumber(content, 2)
  const [declared] = content[1] === 1 ? readNumber(content, afterInitial) : [pagesMax]
  if (initial > pagesMax) {
    throw new Error(
      `it wants ${initial * pageBytes} bytes of memory and may have ${pagesMax * pageBytes}; raise --memory`,
    )
  }
  const body = [1, 1, ...writeNumber(initial), ...writeNumber(Math.min(declared, pagesMax))]
  return Buffer.from([memorySection, ...writeNumber(body.length), ...body])
}

/** LEB128. @returns the number, and where it ends. */
function readNumber(bytes: Buffer, offset: number): [number, number] {
  let value = 0
  for (let shift = 0, at = offset; ; shift += 7, at += 1) {
    const byte = bytes[at] ?? 0
    value += (byte & 0x7f) * 2 ** shift
    if (byte < 0x80) return [value, at + 1]
  }
}

function writeNumber(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...writeNumber(Math.floor(value / 128))]
}
