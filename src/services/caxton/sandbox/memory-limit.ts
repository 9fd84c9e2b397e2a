const sections = { type: 1, table: 4, memory: 5 }
const pageBytes = 64 * 1024
const headBytes = 8
const functionType = 0x60
/** Number, vector, funcref and externref are the codes from here on. */
const plainTypeMin = 0x6f
const tablesMax = 4
const tableElementsMax = 100_000

/** Writes maxima into a valid module, so that its own `memory.grow` and `table.grow` are refused beyond them.
 *  @throws when it wants more from the start, or could allocate where no maximum holds. */
export function limitMemory(code: Buffer, memoryBytes: number): Buffer {
  const parts = [code.subarray(0, headBytes)]
  let hasMemory = false
  for (let offset = headBytes; offset < code.length;) {
    const id = code[offset] ?? 0
    const [contentBytes, start] = readNumber(code, offset + 1)
    offset = start + contentBytes
    let content = code.subarray(start, offset)
    if (id === sections.type) assertPlainTypes(content)
    if (id === sections.table) content = limitedTables(content)
    if (id === sections.memory)
      content = limitedMemory(content, Math.floor(memoryBytes / pageBytes))
    hasMemory ||= id === sections.memory
    parts.push(Buffer.from([id, ...writeNumber(content.length)]), content)
  }
  if (!hasMemory) throw new Error('the module has no memory of its own')
  return Buffer.concat(parts)
}

function limitedMemory(content: Buffer, pagesMax: number): Buffer {
  if (content[0] !== 1) throw new Error('it must have one memory')
  const { initial, bytes } = limit(content, 1, pagesMax)
  if (initial <= pagesMax) return Buffer.from([1, ...bytes])
  throw new Error(
    `it wants ${initial * pageBytes} bytes of memory and may have ${pagesMax * pageBytes}; raise --memory`,
  )
}

/** Tables lie in the heap of the worker, outside the module's memory. */
function limitedTables(content: Buffer): Buffer {
  const [count, start] = readNumber(content, 0)
  const body = writeNumber(count)
  for (let offset = start; offset < content.length;) {
    const type = content[offset] ?? 0
    const { initial, bytes, end } = limit(content, offset + 1, tableElementsMax)
    if (type < plainTypeMin || count > tablesMax || initial > tableElementsMax)
      throw new Error(`it may have ${tablesMax} tables of ${tableElementsMax} plain references`)
    body.push(type, ...bytes)
    offset = end
  }
  return Buffer.from(body)
}

/** So do garbage-collected structs and arrays. */
function assertPlainTypes(content: Buffer): void {
  const refusal = 'it uses garbage-collected types, whose memory cannot be limited'
  const skipTypes = (offset: number): number => {
    const [count, start] = readNumber(content, offset)
    if (content.subarray(start, start + count).some((type) => type < plainTypeMin))
      throw new Error(refusal)
    return start + count
  }
  for (let [, offset] = readNumber(content, 0); offset < content.length;) {
    if (content[offset] !== functionType) throw new Error(refusal)
    offset = skipTypes(skipTypes(offset + 1))
  }
}

/** Limits are a flag whether there is a maximum, the initial size, and the maximum. */
function limit(
  content: Buffer,
  offset: number,
  most: number,
): { initial: number; bytes: number[]; end: number } {
  const flag = content[offset] ?? 0
  if (flag > 1) throw new Error('its memory and tables must be of 32 bits and not shared')
  const [initial, afterInitial] = readNumber(content, offset + 1)
  const [declared, end] = flag === 1 ? readNumber(content, afterInitial) : [most, afterInitial]
  return {
    initial,
    bytes: [1, ...writeNumber(initial), ...writeNumber(Math.min(declared, most))],
    end,
  }
}

/** LEB128. @returns the number, and where it ends. */
export function readNumber(bytes: Buffer, offset: number): [number, number] {
  let value = 0
  for (let shift = 0, at = offset; ; shift += 7, at += 1) {
    const byte = bytes[at] ?? 0
    value += (byte & 0x7f) * 2 ** shift
    if (byte < 0x80) return [value, at + 1]
  }
}

export function writeNumber(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...writeNumber(Math.floor(value / 128))]
}
